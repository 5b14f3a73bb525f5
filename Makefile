# `make test` installs what the tests need (Debian packages, as root) and runs everything.
# `make bench` measures zkctl beside Apache ZooKeeper, and writes the figures of docs/performance.md. BENCH holds its options.

.PHONY: test check check-rust check-others deps dist pgo image bench bench-operator gate soak platforms fuzz mutants mutants-page reliability deny site

deps:
	./tests/install-deps

# The quickest check comes first. The other two run side by side, since neither keeps two cores busy.
check:
	cargo fmt --all --check
	$(MAKE) --no-print-directory --jobs=2 --output-sync check-rust check-others

# `--benches` selects the unit tests, and `--test '*'` includes `system`, which `--all-targets` leaves out.
# Without MAKEFLAGS, cargo does not look for the job server of `check`, which allows only two jobs.
check-rust:
	MAKEFLAGS= cargo clippy --locked --workspace --no-default-features --lib --bins --benches --test '*' -- -D warnings
	MAKEFLAGS= cargo clippy --locked --workspace --no-default-features --features mutants --test sim -- -D warnings

# At a low priority, the linters get the core that clippy leaves idle towards its end.
check-others:
	./tests/reliability --check
	./tests/manual-links archive
	python3 -B -m doctest benches/page.py
	nice ./.ci/lint
	./.ci/deny

# FIRST is a command that must pass before the tests are built.
test:
	@./tests/run $(FIRST)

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
		packaging/image-base --update "$$arch" >/dev/null; \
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

# Writes what tests/memory/sim/mutants.txt holds into tests/memory/sim/mutants.md.
mutants-page:
	MUTANT_PAGE=1 cargo test --locked --features mutants --test sim mutants::the_page

# Records this checkout's last run of each long test in tests/reliability.jsonl and docs/reliability.md.
reliability:
	./tests/soak/run --record

# The manual as a web site with a search, in target/site.
site:
	./docs/site/build

# Licences and sources of all dependencies.
deny:
	./.ci/deny

# Every target of fuzz/ under libFuzzer for FUZZ_SECONDS (60); needs a nightly toolchain and cargo-fuzz.
fuzz:
	./tests/fuzz/run

# The long tests, in the three suites of tests/soak/parts. `make gate-NAME`, `make soak-NAME` and `make platform-NAME` run one part, or
# all parts whose names begin with NAME-. OPTIONS holds options of the runner (tests/soak/run --help).

# What a release must pass. It runs on one commit, resumes after an interruption, and records its result at the end.
# It builds with the settings of .ci/run, so that one build serves both.
GATE = CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_CODEGEN_UNITS=2 ./tests/soak/run gate
gate:
	$(GATE) $(OPTIONS)

gate-%:
	$(GATE) $* $(OPTIONS)

# The simulator, the fuzzers and the long loads.
soak:
	./tests/soak/run soak $(OPTIONS)

soak-%:
	./tests/soak/run soak $* $(OPTIONS)

# The platforms whose packaging or source has changed since the last release.
platforms:
	./tests/soak/run platform $(OPTIONS)

platform-%:
	./tests/soak/run platform $* $(OPTIONS)
