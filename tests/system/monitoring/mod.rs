//! Metrics, alerts, the admin server and four-letter words.

mod alerts;
mod four_letter_words;
pub(crate) mod http;
mod namespace_metrics;
mod prometheus;
