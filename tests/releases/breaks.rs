//! What a release had and this build cannot have, each with its reason. Nothing else may be lost.

/// Parts of the accepted lines of a failing test's message.
pub(crate) const BEHAVIOUR: &[&str] = &[
    // It was parsed, and never had an effect. It is still accepted, and `lint` now says that it is ignored.
    "29a6d4f: zoo.cfg commitLogCount",
    // Undocumented, and named in the changelog.
    " --forget=1",
    " --limit=1",
    " -l zk",
    "=> .plan.verb:",
    "=> .plan.nodes[].action:",
    "=> .plan.nodes[].replaces",
    "=> .plan.nodes[].upload:",
    "=> .plan.steps[].cost:",
    "=> .plan.steps[].gap:",
    "=> .plan.steps[].node:",
    "=> .plan.steps[].step:",
];
