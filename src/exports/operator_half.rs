//! The hidden modules of the operator's half.

pub mod ops {
    pub mod agent {
        pub use zkctl_ops::hosts::agent::{
            ARCHIVE, Change, DropIn, FIND_JAVA, Java, JvmFlags, Mode, Request, Response, ScriptCall,
            ScriptOutput, Srvr, State, Unit, allows_reconfig, answer, apache_process_facts, ask, client,
            client_address_of, configuration, data_directories, drop_in, free_at, members_in, note_members,
            probe, process_facts, read_config, read_draft, script_settings, secure_client_address_of,
            srvr_answer, time_of, write_state,
        };
        pub mod protocol {
            pub use zkctl_ops::hosts::agent::protocol::{
                Answer, ApplyRequest, AwaitRequest, Awaited, FileSpec, HostFacts, LogPart, LogPlace,
                NO_ANSWER, NodeFacts, NodeSpec, ProbeRequest, ProcessFacts, Request, Response, SCHEMA,
                Started, TakenPort,
            };
        }
    }
    pub mod audit {
        pub use zkctl_ops::runner::audit::{Entry, merged, read_here};
    }
    pub mod authority {
        pub use zkctl_ops::base::pem::{certificates_in, seconds_left};
        pub use zkctl_ops::features::certificates::authority::{Authority, Holder, reason_to_renew};
    }
    pub mod backup {
        pub use zkctl_ops::features::backup::{Read, Write, backup, backup_here, restore};
        pub mod archive {
            pub use zkctl_ops::features::backup::archive::{ArchiveError, pack, unpack};
        }
        pub mod fetch {
            pub use zkctl_ops::features::backup::fetch::{Fetched, fetch};
        }
        pub mod history {
            pub use zkctl_ops::features::backup::history::{
                History, Moment, Rebuild, Rebuilt, logs_of_ensemble,
            };
        }
        pub mod manifest {
            pub use zkctl_ops::features::backup::manifest::{FileSum, Manifest, VERSION};
        }
        pub mod replace {
            pub use zkctl_ops::hosts::database::{
                admit, ask_epochs, bar, copy, epoch_after, epoch_in, sha256, swap,
            };
        }
        pub mod source {
            pub use zkctl_ops::compat::facts::{choose, last_txn, zxid_of};
            pub use zkctl_ops::features::backup::source::{Listed, needed};
        }
        pub mod store {
            pub use zkctl_ops::features::backup::retention::purge;
            pub use zkctl_ops::features::backup::store::{Stage, in_background, open};
        }
    }
    pub mod certificates {
        pub use zkctl_ops::features::certificates::{
            ClientCertificate, RotateOptions, client_certificate, client_tls, revoke, rotate,
        };
        pub mod authority {
            pub use zkctl_ops::features::certificates::authority::{Authority, Holder, reason_to_renew};
        }
    }
    pub mod check {
        pub use crate::compat::check::Place;
        pub use zkctl_ops::compat::facts::lacks_quorum;
        pub use zkctl_ops::compat::finding::{Checked, Finding, check, exit_code, findings};
        pub use zkctl_ops::features::check::{
            CheckedHost, Dial, HostReport, Listener, Reach, Severity, Trouble, clock, dial, disks, read, ways,
        };
    }
    pub mod data {
        pub use zkctl_ops::features::data::{
            Access, Action, Credentials, Filter, Location, Plan, PlanOptions, Reading, Selection, Servers,
            Source, apply, counted, diff, du, export, export_to, find, plan, znode_path,
        };
    }
    pub mod event {
        pub use zkctl_ops::runner::event::{Approval, Approver, Event, Question, Reporter};
    }
    pub mod execute {
        pub use zkctl_ops::compat::execute::{Executor, Planner};
        pub use zkctl_ops::runner::executor::keeps_locks;
    }
    pub mod facts {
        pub use zkctl_ops::compat::facts::{
            NodeView, acknowledges_writes, gather, gather_settled, known_elsewhere, live_members,
        };
        pub use zkctl_ops::hosts::facts::{ANSWER, ClusterFile, Contact, Service, Unreachable, new_id};
    }
    pub mod failure {
        pub use zkctl_ops::base::failure::{Details, Failure};
        pub mod exit {
            pub use zkctl_reports::exit::{
                DECLINED, DEGRADED, FAILED, INTERRUPTED, INVALID, LOCKED, NO_QUORUM, PARTIAL, PENDING,
                PREFLIGHT, QUORUM, USAGE,
            };
        }
    }
    pub mod files {
        pub mod kind {
            pub use zkctl_ops::features::files::kind::{expand, is_backup};
        }
        pub mod purge {
            pub use zkctl_ops::features::files::purge::{PurgeError, find, remove};
        }
        pub mod snapshot_file {
            pub use zkctl_ops::features::files::snapshot_file::{
                Difference, Size, Snapshot, differences, read,
            };
        }
        pub mod subtree_changes {
            pub use zkctl_ops::features::files::subtree_changes::SubtreeChanges;
        }
        pub mod txn_log_file {
            pub use zkctl_ops::features::files::txn_log_file::{
                RepairError, Repaired, damage, describe_header, read, repair,
            };
        }
    }
    pub mod git_ignore {
        pub use zkctl_ops::base::git_ignore::add;
    }
    pub use agent as host;
    pub mod import {
        pub use crate::compat::import::Place;
        pub use zkctl_ops::compat::import::{Finding, Import, Weight, findings, import};
        pub use zkctl_ops::features::import::{
            Asked, Files, Found, HostReport, ImportOptions, Imported, Login, Process, Seen, Server, Wanted,
            assemble, files, has_secrets, read_files, read_servers, servers, text, version, wanted,
        };
    }
    pub mod inventory {
        pub use zkctl_ops::compat::{PlainInventory as Inventory, load, of_text};
        pub use zkctl_ops::inventory::{
            APACHE_RELEASE, Apache, ApacheStart, Become, Connection, Draft, DraftOptions, EditError, Engine,
            Ensemble, HostKeys, InventoryError, InventoryProblem, Login, Manager, NewNode, Node, NotLocated,
            Parsed, Paths, SCHEMA, Scope, Service, Ssh, Why, add_node, base_of, current_file, forget_apache,
            forget_nodes, locate, may_clash, one_address, parse, refuse_host, refuse_name, refuse_path,
            refuse_second, refuse_user, remember, remember_nodes, remove_node, set_config, set_engine,
            set_host, set_role, state_dir,
        };
        pub mod ansible {
            pub use zkctl_ops::inventory::ansible::{Group, read_group};
        }
        pub mod secrets {
            pub use zkctl_ops::inventory::secrets::{is_secret, look_up, mask, text_at};
        }
        pub mod tls {
            pub use zkctl_ops::inventory::tls::{Certificates, Tls, for_node, own_authority};
        }
    }
    pub mod kubernetes {
        pub use zkctl_ops::features::kubernetes::{
            Hook, Log, Release, Restore, ServerFiles, answer, back_up, found, prepare_server, scale,
            test_service,
        };
    }
    pub mod pem {
        pub use zkctl_ops::base::pem::{certificates_in, is_update_of, seconds_left};
    }
    pub mod plan {
        pub use crate::compat::plan::{
            ControlPlan, ControlStep, Goal, Permits, Verb, is_doubtful, is_led, member_list, serves_writes,
            under_systemd,
        };
        pub use zkctl_ops::compat::facts::{several_leaders, split};
        pub use zkctl_ops::compat::finding::Obstacle;
        pub use zkctl_ops::planner::view::{Action, Plan, Refusal, Step};
        pub use zkctl_ops::planner::{FileChange, Need, NodePlan, arithmetic};
        pub mod connections {
            pub use zkctl_ops::planner::connections::{Adopted, Adoption, PROTECTIONS, Protection, TLS};
        }
        pub mod control {
            pub use zkctl_ops::compat::facts::leads;
            pub use zkctl_ops::compat::plan::{control, destroy, leave, restore};
            pub use zkctl_ops::planner::control::{Control, Verb};
        }
        pub mod converge {
            pub use zkctl_ops::compat::facts::{bytes_for_deploy, lacks_room};
            pub use zkctl_ops::compat::finding::{needs_root, obstacles};
            pub use zkctl_ops::compat::plan::converge;
            pub use zkctl_ops::planner::fitness::FIRST_LOG_BYTES;
            pub use zkctl_ops::planner::goal::{AllowedChanges, Certificate, Goal};
        }
        pub mod membership {
            pub use zkctl_ops::planner::membership::{Act, Change, Move};
        }
        pub mod model {
            pub use zkctl_ops::planner::model::{
                Effect, Life, List, Majorities, Model, Registry, SERVERS_MAX, Set, bit, each, set_of,
            };
        }
    }
    pub mod remote {
        pub use crate::compat::transport::{Patience, Release, ReleaseError};
        pub use zkctl_ops::compat::facts::NodeView;
        pub use zkctl_ops::hosts::facts::Unreachable;
        pub use zkctl_ops::hosts::transport::{
            Command, Fleet, Found, Host, HostLock, Input, LockError, NoFacts, Output, OwnSsh, Program,
            ProgramError, Remote, RemoteError, Reply, SshClient, Target, Terminal, Transport, by_host,
            run_as_helper,
        };
    }
    pub mod render {
        pub use zkctl_ops::planner::render::{RenderError, Rendered, Renderer, SCRIPTS, settings};
    }
    pub mod run {
        pub use crate::compat::run::{Runner, title};
    }
    pub mod status {
        pub use zkctl_ops::compat::facts::status;
        pub use zkctl_ops::planner::status::{Health, NodeState, Row, Status, TlsState, TlsStates, duration};
    }
    pub mod top {
        pub use zkctl_ops::features::top::{Top, View};
    }
    pub mod transport {
        pub use crate::compat::transport::Patience;
        pub use zkctl_ops::hosts::transport::{
            Command, Fleet, Found, Host, HostLock, Input, LockError, NoFacts, Output, OwnSsh, Program,
            ProgramError, Remote, RemoteError, Reply, SshClient, Target, Terminal, Transport, by_host,
            run_as_helper,
        };
    }
    pub mod verbs {
        pub use crate::compat::verbs::{AddObserver, ControlOutcome, Said, add_observer, promote};
        pub use zkctl_ops::compat::finding::{Checked, check};
        pub use zkctl_ops::compat::import::{Import, import};
        pub use zkctl_ops::features::backup::{Read, Write, backup, restore};
        pub use zkctl_ops::features::certificates::{ClientCertificate, client_certificate, client_tls};
        pub use zkctl_ops::features::import::ImportOptions;
        pub use zkctl_ops::features::{
            Builds, ClientPorts, Context, ControlOptions, ConvergeOptions, Linted, LogLine, MemberChange,
            NOT_BEGUN, NewMember, Outcome, Ports, Rendering, ServerPrincipals, Verb, audit, bring_agents,
            change_members, connections, control, deploy, destroy, exec, finish_migration, left_over, lint,
            logs, migrate, move_ensemble, order, random_digits, render, render_monitoring, rollback, show,
            show_builds, show_through, upgrade, words,
        };
    }
}

pub mod page {
    pub use zkctl_reports::hex;
    pub use zkctl_reports::http::{HEADERS, host_name};
    pub use zkctl_web_assets::{FILES, File};
    pub mod certificates {
        pub use zkctl_reports::certificates::{COMMAND, ClientIdentity, Report, TlsClient};
    }
    pub mod changes {
        pub use zkctl_reports::changes::{CHANGES, Change, last};
    }
    pub mod ensemble {
        pub use crate::compat::page::{EXIT_DEGRADED, EXIT_NO_QUORUM, EXIT_UNKNOWN};
        pub use zkctl_reports::ensemble::{Health, NodeState, Row, Status, TlsState, TlsStates};
    }
    pub mod sessions {
        pub use zkctl_reports::sessions::{Connection, Paths, Sessions, SessionsWanted, connections};
    }
    pub mod znode {
        pub use zkctl_reports::znode::{
            CHILDREN, ChildrenWanted, Chosen, FindWanted, Search, ZnodeWanted, stat,
        };
    }
}

pub mod ui {
    pub use zkctl_web::{serve, serve_as};
}
