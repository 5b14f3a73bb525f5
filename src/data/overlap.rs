//! Keeps a copy within one ensemble from reading what it writes, and from destroying its source.

use super::access::{Servers, failure};
use super::plan::PlanOptions;
use super::source::{Source, THROUGH_A_FILE};
use zkctl_client::subtree::path::{is_below, relative};
use zkctl_client::{Client, ClientError, advance_zxid};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::base::finding::Finding;
use zkctl_ops::features::Context;

/// How often each side is asked whether they are one ensemble.
const ROUNDS: usize = 6;

/// One ensemble numbers the txns of both sessions in the order in which they are sent. Two do not, even if one was restored from the
/// other, unless other clients' writes make their zxids overtake each other at every turn. Names and addresses cannot tell: there are
/// aliases, proxies and tunnels.
async fn are_one_ensemble(sides: [&Client; 2]) -> Result<bool, ClientError> {
    let (first, mut last) = (advance_zxid(sides[0]).await?, advance_zxid(sides[0]).await?);
    if last <= first {
        return Err(ClientError::Malformed("the server's zxid did not increase after a txn".into()));
    }
    for client in sides.into_iter().rev().cycle().take(2 * ROUNDS) {
        let zxid = advance_zxid(client).await?;
        if zxid <= last {
            return Ok(false);
        }
        last = zxid;
    }
    Ok(true)
}

/// If source and target are nested in one ensemble, leaves the target out of the source, or refuses to prune or overwrite the source.
/// After an interruption that would be gone, with its copy incomplete.
pub async fn keep_apart(
    context: &Context,
    source: &mut Source,
    (target, top): (&Servers, &str),
    options: PlanOptions,
) -> Result<(), Failure> {
    let holds_source = is_below(top, &source.top);
    let Some(client) = source.client.as_ref().filter(|_| holds_source || is_below(&source.top, top)) else {
        return Ok(());
    };
    let are_one = are_one_ensemble([client, &target.client]).await.map_err(|why| {
        let (why, source) = (failure(why), &source.top);
        let what = format!(
            "{source} and {top} overlap if they are in the same ensemble, and zkctl could not check whether they are: {}",
            why.what
        );
        Finding::error(what, THROUGH_A_FILE).into_failure(why.exit)
    })?;
    match (are_one, holds_source) {
        (false, _) => {}
        (true, true) if options.prunes => {
            let what = format!("--prune would delete the source {}, which is below the target", source.top);
            return Err(Finding::error(what, THROUGH_A_FILE).into_failure(exit::USAGE));
        }
        (true, true) => source.collides = relative(top, &source.top).map(str::to_owned),
        (true, false) => {
            context
                .note(format!("note: the target {top} is inside the source, and is excluded from the copy"));
            source.left_out = relative(&source.top, top).map(str::to_owned);
        }
    }
    Ok(())
}
