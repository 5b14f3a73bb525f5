//! Values that Kubernetes lets no upgrade change. It would refuse them only after the shrink hook has removed the members.
//!
//! The hook cannot use a dry run to predict the refusal. A dry run requires permission to change the StatefulSet, and that
//! permission would let the hook run any pod. So the hook itself checks that the immutable fields are unchanged. In addition,
//! Helm first creates a copy of the StatefulSet that has no pods, so that the API server validates the new specification.

use serde::Deserialize;
use serde_json::Value;

use super::cluster::Cluster;
use super::steps::Halt;
use zkctl_ops::base::failure::exit;

/// A field of an object, with what the upgrade will write into it.
#[derive(Debug, Deserialize)]
pub(super) struct FixedField {
    /// The chart's value that sets it.
    value: String,
    kind: String,
    name: String,
    /// A JSON pointer.
    field: String,
    wanted: Value,
}

/// The fields that the chart names to its shrink hook.
pub(super) fn of_this_pod() -> Vec<FixedField> {
    serde_json::from_str(&std::env::var("ZKCTL_HELM_FIXED").unwrap_or_default()).unwrap_or_default()
}

/// The bytes of a quantity. The API server stores `1.5Gi` as `1536Mi`.
fn bytes(quantity: &Value) -> Option<u64> {
    let text = quantity.as_str()?;
    let (text, base) = text.strip_suffix('i').map_or((text, 1000_f64), |text| (text, 1024.0));
    let unit = "KMGTPE".find(text.chars().last()?.to_ascii_uppercase());
    let (number, power) = unit.map_or((text, 0), |unit| (&text[..text.len() - 1], unit as i32 + 1));
    Some((number.parse::<f64>().ok()? * base.powi(power)).round() as u64)
}

pub(super) fn check(cluster: &dyn Cluster, fields: &[FixedField]) -> Result<(), Halt> {
    for FixedField { value, kind, name, field, wanted } in fields {
        let Some(object) = cluster.object(kind, name)? else { continue };
        let now = object.pointer(field).unwrap_or(&Value::Null);
        let is_same_size =
            field.ends_with("/storage") && bytes(now).is_some_and(|now| Some(now) == bytes(wanted));
        if now != wanted && !is_same_size {
            let show = |field: &Value| if field.is_null() { "unset".into() } else { field.to_string() };
            let what = format!(
                "{value} would change from {} to {}, which Kubernetes may refuse for {kind}/{name}",
                show(now),
                show(wanted)
            );
            let fix =
                "change only replicas in this upgrade; to enlarge the servers' volumes, edit their claims";
            return Err(Halt::fail(exit::INVALID, what, fix));
        }
    }
    Ok(())
}
