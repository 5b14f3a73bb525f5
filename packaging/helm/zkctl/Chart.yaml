apiVersion: v2
name: zkctl
description: A ZooKeeper ensemble whose size can be changed safely
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.25.0-0"
keywords: [zookeeper]
