# `make test` installs what the tests need (Debian packages, as root) and runs everything.
# `make bench` measures zkctl beside Apache ZooKeeper, and writes the figures of docs/performance.md. BENCH holds its options.

.PHONY: test check deps dist pgo image bench bench-operator soak soak-apache soak-clients soak-containers soak-failover soak-installations soak-kerberos soak-kubernetes soak-openssh soak-packages soak-releases soak-slow soak-views fuzz mutants mutants-page reliability deny

deps:
	./tests/install-deps

check:
	cargo fmt --check
	cargo clippy --locked --all-targets -- -D warnings
	cargo clippy --locked --test system -- -D warnings
	cargo clippy --locked --features mutants --test sim -- -D warnings
	./tests/releases/growth.py
	./tests/reliability --check
	./.ci/lint

# BESIDE is a command that runs while the tests do.
test:
	@./tests/run $(BESIDE)

# A tarball, a .deb and an .rpm in target/dist, for hosts with glibc 2.17 or later. ARCHS is x86_64, aarch64 or (by default) both.
# PGO=1 optimizes the x86_64 binary by a profile.
dist:
	./packaging/build $(ARCHS)

# A binary for this machine with profile-guided optimization, as target/pgo/zkctl.
pgo:
	./packaging/pgo

# The container image of each binary of `make dist`, as an archive for `docker load` in target/dist. Needs root, podman and mmdebstrap.
image: dist
	set -e; for binary in target/dist/build/*-unknown-linux-gnu/dist/zkctl; do \
		arch=$$(echo "$$binary" | sed 's|.*/\([^/-]*\)-unknown.*|\1|; s/x86_64/amd64/; s/aarch64/arm64/'); \
		packaging/image "$$binary" "localhost/zkctl:$$arch" "target/dist/zkctl-image-$$arch.tar.gz"; \
		[ "$$arch" != "$$(dpkg --print-architecture)" ] || podman tag "localhost/zkctl:$$arch" localhost/zkctl:latest; \
	done

bench:
	./benches/suite.py $(BENCH)

# `deploy`, `restart` and `status` beside Ansible and a loop over ssh, on 3 and on 50 hosts of this machine; and migrations beside
# rolling restarts.
bench-operator:
	./tests/install-deps soak
	cargo test --profile dist --locked --test system hosts::benchmark -- --ignored --nocapture --test-threads 1
	cargo test --profile dist --locked --test system migrations_beside -- --ignored --nocapture

# Looks for the seeds that kill the mutants; all MUTANT* settings (tests/memory/sim/mutants.rs) can be given.
mutants:
	cargo test --profile dist --locked --features mutants --test sim mutants::hunt -- --ignored --nocapture

# Writes what tests/memory/sim/mutants.txt holds into docs/internals/mutants.md.
mutants-page:
	MUTANT_PAGE=1 cargo test --locked --features mutants --test sim mutants::the_page

# Drops the runs of other sources from tests/reliability.jsonl, and writes the rest into docs/reliability.md.
reliability:
	./tests/reliability

# Licences and sources of all dependencies; needs cargo-deny (`cargo install cargo-deny --locked`).
deny:
	cargo deny check bans licenses sources

# Every target of fuzz/ under libFuzzer for FUZZ_SECONDS (60); needs a nightly toolchain and cargo-fuzz.
fuzz:
	./tests/fuzz/run

# The tests whose `ignore` names this target. They need nothing more than `make test`, which has no time for them.
soak-slow: deps
	cargo test --locked --test local --test system -- --ignored \
		$$(grep -rhA1 'ignore = .*make soak-slow' tests | sed -n 's/^ *fn \([a-z0-9_]*\).*/\1/p')

# `status`, `top` and the web UI on Apache's servers and beside a silent host, and the web UI's changes in Chromium.
soak-views: deps
	cargo test --locked --test system -- --ignored apache::direct ui::direct ui::subtrees hosts::silent_host

# The tests with Apache's servers that take too long for `make test`.
soak-apache: deps
	cargo test --locked --test system apache::mixed -- --ignored --skip mixed::releases
	cargo test --locked --test system -- --ignored operate::apache_install operate::apache_reconfig operate::backup hosts::import

# kazoo's own tests on three zkctl servers; Kafka producing and consuming while its servers are killed, rolled and exchanged for
# Apache's; and MIGRATIONS (20) from Apache's servers to zkctl's and back, interrupted at any moment.
soak-clients:
	./tests/install-deps soak
	cargo build --release --locked
	./tests/soak/kazoo
	cargo test --locked --test system clients::kafka -- --ignored --nocapture
	cargo test --locked --test system -- --ignored an_ensemble_of_both_kinds_is_locked
	cargo test --locked --test system -- operate::tls_rotation hosts::tls_names --ignored --nocapture --test-threads 1
	cargo test --locked --test system operate::migrations -- --ignored --nocapture --test-threads 1

# What `make dist` ships: under lintian, on an old Debian, and under qemu in a mixed ensemble; `cargo install --git`; and
# `cargo check` for macOS.
soak-packages:
	./tests/install-deps soak
	cargo test --locked --test system -- --ignored --test-threads 1 packaging hosts::architectures
	./packaging/check-macos

# Each dialect of the container image on volumes that Apache ZooKeeper wrote, and Kafka on one of them; mixed dialects; both builds.
soak-containers:
	./tests/install-deps soak
	cargo test --locked --test system -- --ignored --test-threads 1 containers::building containers::dialects containers::mixes

# Curator through twenty killed leaders and in a minority, half an hour under Porcupine, and ten minutes of load without an election.
soak-failover: deps
	FAILOVER_KILLS=$${FAILOVER_KILLS:-20} \
		cargo test --locked --test system -- --include-ignored --nocapture --test-threads 1 torture::failover porcupine

# Every installation of the catalogue is imported, operated and migrated on three hosts that boot systemd.
soak-installations:
	./tests/install-deps soak
	cargo test --locked --test system -- --ignored --test-threads 1 operate::systemd operate::apache_adoption operate::ansible a_krb5_conf_that
	CHAINS=$${CHAINS:-5000} cargo test --locked --test system generated_chains

# Kerberos under the systemd unit and in the image; Apache's servers imported and migrated, with a secured Kafka on them.
soak-kerberos:
	./tests/install-deps soak
	cargo test --locked --test system kerberos:: -- --ignored --test-threads 1
	cargo test --locked -p zkctl-ops kerberos -- --ignored

# The Helm chart on a one-node Kubernetes: scaling, interruptions, lost pods and volumes, DNS failures, backups, TLS, takeovers,
# GitOps, and an upgrade from the first release that had it.
soak-kubernetes:
	@set -e; if ! tests/system/rigs/kubernetes-node --check; then echo "SKIPPED: the Helm chart was not tested on Kubernetes"; exit 0; fi; \
		./tests/install-deps kubernetes; \
		ZKCTL_BEFORE=$${ZKCTL_BEFORE:-$$(tests/releases/build 5e5bc183)} \
		cargo test --locked --test system kubernetes:: -- --ignored --nocapture --test-threads 1

# The host variants with other versions of OpenSSH. Needs micromamba.
soak-openssh:
	./tests/install-deps soak
	./tests/soak/openssh

# Each earlier release, built from git, and this one serve in one ensemble and replace each other. Then every command is
# tried on its servers and agents.
soak-releases: deps
	set -e; for record in tests/releases/*/commands.txt; do \
		binary=$$(tests/releases/build "$$(basename "$$(dirname "$$record")")"); \
		ZKCTL_BEFORE=$$binary cargo test --locked --test system -- --ignored --nocapture mixed::releases hosts::releases; \
		ZKCTL_BEFORE=$$binary cargo test --locked --test releases operated -- --ignored; \
	done

# Every fault at every call of the operator's commands, and a hundred thousand membership changes.
# One million acknowledged writes while fifty servers are killed; then three hundred power cuts, a thousand flipped bytes
# and failing disks; then half an hour of histories; then five million operations beside Apache; then 200,000
# inputs for each fuzz target, and as many interleavings; then a hundred thousand seeds of the simulator. All SOAK_*, POWER_*, CORRUPTION_*,
# DISK_FAULT_*, HISTORY_*, DIFFERENTIAL_*, FUZZ_* and SIM_* settings can be given; PROOF_LEDGER names the file in which each
# run is written down.
soak: soak-apache soak-clients soak-containers soak-failover soak-installations soak-kerberos soak-kubernetes soak-openssh soak-packages soak-releases soak-slow soak-views
	FAULT_STRIDE=1 MEMBERSHIP_CASES=$${MEMBERSHIP_CASES:-100000} cargo test --locked -p zkctl-ops
	SOAK_KILLS=$${SOAK_KILLS:-50} SOAK_WRITES=$${SOAK_WRITES:-1000000} WORD_ROUNDS=$${WORD_ROUNDS:-1000} \
		cargo test --locked --test local --test system -- --nocapture processes::kills four_letter_words
	POWER_CUTS=$${POWER_CUTS:-300} CORRUPTION_FLIPS=$${CORRUPTION_FLIPS:-1000} \
		DISK_FAULT_ROUNDS=$${DISK_FAULT_ROUNDS:-20} cargo test --locked --test system torture -- --nocapture
	cargo test --locked --test system -- --ignored --test-threads 1 while_its_disk_hangs reads_beside_a_writer reconnect_storm
	DATA_TREES=$${DATA_TREES:-300} DATA_CASES=$${DATA_CASES:-1000} cargo test --locked --test local --test system -- --include-ignored the_subtree_commands data::interruptions
	HISTORY_SECONDS=$${HISTORY_SECONDS:-1800} \
		cargo test --locked --test system -- --ignored --nocapture histories_of_all_sizes
	DIFFERENTIAL_OPS=$${DIFFERENTIAL_OPS:-5000000} DIFFERENTIAL_SEED=$${DIFFERENTIAL_SEED:-$$(date +%s)} \
		cargo test --locked --test system differential -- --nocapture
	FUZZ_RUNS=$${FUZZ_RUNS:-200000} FUZZ_SEED=$${FUZZ_SEED:-$$(date +%s)} \
		INTERLEAVINGS=$${INTERLEAVINGS:-200000} cargo test --locked --profile dist --test interleavings --test fuzz -- --nocapture
	SIM_KERBEROS_SEEDS=$${SIM_KERBEROS_SEEDS:-3000} cargo test --locked --profile dist --test sim kerberos
	SIM_SEEDS=$${SIM_SEEDS:-0..100000} \
		cargo test --locked --profile dist --test sim a_range -- --ignored --nocapture
