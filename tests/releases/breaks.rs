//! What a release had and this build cannot have, each with its reason. Nothing else may be lost.

/// Accepted lines of a failing test's message.
pub(crate) const BEHAVIOUR: &[&str] = &[
    // It was parsed, and never had an effect. It is still accepted, and `lint` now says that it is ignored.
    "29a6d4f: zoo.cfg commitLogCount",
    // A refused plan no longer lists the step that it refuses. The keys are there in every plan that has steps.
    "29a6d4f: zkctl start -o json => .plan.steps[]: object",
    "29a6d4f: zkctl start -o json => .plan.steps[].nodes: array",
    "29a6d4f: zkctl start -o json => .plan.steps[].nodes[]: string",
    "29a6d4f: zkctl start -o json => .plan.steps[].step: string",
];

/// Defines a macro that checks a line of a record's `library.rs`, unless it begins with one of the paths. `$d` is `$`.
macro_rules! all_but {
    ($d:tt $name:ident: $([$($path:tt)+])*) => {
        #[cfg_attr(clippy, allow(unused_macros, reason = "clippy skips the records"))]
        macro_rules! $name {
            $(($($path)+ $d($d rest:tt)*) => {};)*
            ($d($d line:tt)*) => { check!($d($d line)*); };
        }
        pub(crate) use $name;
    };
}

// Where the two releases disagree, the later stands.
all_but! { $ check_what_is_left_of_29a6d4f:
    // Functions that have other parameters or another result in 81ba01f. A name has one signature.
    [client::four_letter_word] [runtime::serve] [format::txn_log::write_header] [wire::words::ServerReport::text]
    [pipeline::answer] [session::SessionTracker::remove] [storage::SnapshotSink::begin]
    [storage::Storage::wants_snapshot] [tree::OwnerKind::of] [zab::Zab::new] [ops::render::Renderer::render]
    [ops::verbs::show] [ops::run::Runner::run] [ops::remote::Fleet::ask] [ops::remote::Fleet::close]
    [ops::remote::Fleet::lock] [ops::remote::Fleet::survey]

    // Fields that have another type in 81ba01f.
    [config::ServerConfig.election_bind_retry] [config::ServerConfig.observer_master_port]
    [config::ServerConfig.snap_count] [server::Stats.proposal] [storage::Recovered.replayed]
    [storage::RecoveryOptions.extended_types] [storage::StorageOptions.snap_count] [tree::TreeOptions.extended_types]
    [ops::host::protocol::ApplyRequest.release] [ops::inventory::NewNode.ports]
    [ops::inventory::Ssh.connect_timeout_s] [ops::plan::Permits.moves] [ops::plan::Permits.forget]
    [ops::run::Runner.goal]

    // Fields that 81ba01f renamed, moved or removed. Rust has no alias for a field.
    [config::Defaults.commit_log_count] [config::Defaults.container_check_ms]
    [config::Defaults.container_max_per_minute] [config::Defaults.election_bind_retry] [config::Defaults.snap_count]
    [config::ServerConfig.commit_log_count] [config::ServerConfig.container_check_ms]
    [config::ServerConfig.container_max_per_minute] [config::ServerConfig.local_sessions_upgrading]
    [config::ZkctlSettings.raw] [server::Settings.config_text] [server::Settings.members] [server::Stats.answered]
    [server::Stats.latency_max] [server::Stats.latency_min] [server::Stats.latency_sum] [storage::End.record_behind]
    [storage::End.unreadable] [zab::Config.config_text] [zab::Config.config_version] [zab::Config.quorum]
    [zab::Config.settle_ms] [ops::host::protocol::AwaitRequest.role] [ops::remote::NodeView.arch]
    [ops::remote::NodeView.systemd] [ops::remote::NodeView.uid] [ops::remote::Release.name]
    [ops::remote::Release.program] [ops::run::Runner.release] [ops::verbs::ControlOptions.limit]
    [ops::verbs::ConvergeOptions.permits]

    // Variants that carry other data in 81ba01f, or have named fields and were renamed. Neither has an alias.
    [server::Action::Listen] [server::Action::PeerDial] [storage::DiskOp::CutBehind] [storage::DiskOp::Settle]
    [storage::DiskOp::Write] [storage::RecoveryError::Unbridged] [zab::Action::Carried] [zab::Action::Dial]
    [zab::Action::Listen] [zab::Action::Trust] [zab::Input::LearnerRoom] [zab::Input::SnapshotLoaded]
    [zab::Message::Ping] [zab::Message::Revalidate] [zab::Message::Snap] [zab::Message::Sync]

    // Types whose fields in 81ba01f rule out a trait: `Copy` (Options, Stats), `Sync` (Reads, Server), `Eq`
    // (Unreachable).
    [client::Options::traits] [server::Stats::traits] [pipeline::Reads::traits] [server::Server::traits]
    [ops::remote::Unreachable::traits]

    // The first planner and its connections to hosts. 81ba01f has one kind of plan for all commands, and
    // `ops::plan::model` orders its steps.
    [ops::plan::order] [ops::plan::plan] [ops::plan::standings] [ops::plan::control_order] [ops::plan::control_plan]
    [ops::plan::Plan.order] [ops::plan::Action::None] [ops::plan::Action::Configure] [ops::plan::Action::Restart]
    [ops::plan::Action::Start] [ops::plan::Step::Configure] [ops::plan::Step::Restart] [ops::plan::Step::Start]
    [ops::plan::Step::StartTogether] [ops::plan::Step::Upload] [ops::plan::NodePlan.action]
    [ops::plan::NodePlan.upload] [ops::plan::Goal.arch] [ops::plan::Goal.files] [ops::plan::Goal.permits]
    [ops::plan::Goal.release] [ops::plan::Goal.release_bytes] [ops::plan::Goal::traits]
    [ops::plan::ControlPlan.guarded] [ops::plan::ControlPlan.interrupts] [ops::plan::ControlPlan.nodes]
    [ops::plan::ControlPlan.verb] [ops::plan::ControlPlan::is_together] [ops::plan::ControlPlan::missing]
    [ops::plan::ControlPlan::needs_word] [ops::plan::ControlPlan::traits] [ops::plan::ControlStep::Restart]
    [ops::plan::ControlStep::RestartTogether] [ops::plan::ControlStep::StartTogether] [ops::plan::ControlStep::Stop]
    [ops::host::protocol::AwaitRequest::role] [ops::remote::Fleet::connect] [ops::remote::Fleet::facts]
    [ops::remote::Fleet::host] [ops::remote::Remote::host]

    // Removed in 81ba01f, with nothing of the same type and meaning that an alias could name.
    [wire::words::Metric] [wire::words::mntr] [server::Server::kept_for_clients] [zab::Zab::all_zkctl]
    [mutants::Mutant::BeforeImageLost]
}
