//! Who runs this command, for locks, audit logs and the record of member lists.

/// The operator and this machine, as `USER@HOST`.
pub(crate) fn operator_here() -> String {
    let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
    format!("{}@{machine}", operator(|name| std::env::var(name).ok()))
}

/// The person or CI job that runs this command. `SUDO_USER` names the person where `USER` is root; cron sets only `LOGNAME`.
fn operator(variable: impl Fn(&str) -> Option<String>) -> String {
    let first = |names: &[&str]| names.iter().find_map(|name| variable(name).filter(|text| !text.is_empty()));
    let account = || {
        let uid = uzers::get_current_uid();
        uzers::get_user_by_uid(uid)
            .map_or_else(|| format!("user {uid}"), |user| user.name().to_string_lossy().into_owned())
    };
    let user = first(&["SUDO_USER", "USER", "LOGNAME"]).unwrap_or_else(account);
    // Jenkins, GitLab, GitHub.
    match first(&["BUILD_URL", "CI_JOB_URL", "GITHUB_WORKFLOW"]) {
        Some(job) => format!("job {job}, {user}"),
        None => user,
    }
}
