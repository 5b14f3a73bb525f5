//! `cluster_id`, with which an inventory pins the one ensemble that it means. zkctl never writes this key.

use super::walk::At;

pub(super) fn read(top: &At<'_>) -> Option<String> {
    let at = top.entry("cluster_id")?;
    // A template may have left the value out, and the inventory would then pin nothing.
    let id = top.get("cluster_id").map_or(Some(String::new()), |at| at.text())?.to_ascii_lowercase();
    if id.len() != 16 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        let help = "copy the line that the first deploy printed, or the `id` from conf/zkctl-cluster.json in a node's directory";
        at.problem(format!("`{id}` is not a cluster id, which has 16 hexadecimal digits"), help);
        return None;
    }
    Some(id)
}
