//! Times and durations in flags.

use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp, ZonedDateTime};

use crate::cli::output::err;
use zkctl_proto::text::as_meant;

const TIME_FORMS: &str = "write 90s, 1h30m or 3d for a duration before now, a time such as 2026-12-17T10:00:00Z or \"2026-12-17 \
     10:00\", or seconds since 1970";

/// The instant that `text` names. A time without a zone is local, and a duration counts back from now.
pub(crate) fn instant(text: &str) -> Result<Timestamp, String> {
    instant_at(
        text,
        &TimeZone::system(),
        Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default(),
    )
}

fn instant_at(text: &str, zone: &TimeZone, now: Timestamp) -> Result<Timestamp, String> {
    let text = as_meant(text);
    let text = text.trim();
    let exact = || text.parse().ok().or_else(|| Some(text.parse::<ZonedDateTime>().ok()?.timestamp()));
    // jiff would ignore a zone in brackets that it does not know.
    let local = || zone.to_timestamp(text.parse().ok().filter(|_| !text.contains('['))?).ok();
    let ago = || Some(now.checked_sub(with_units(text)?.unsigned_abs()).unwrap_or(Timestamp::UNIX_EPOCH));
    let found = if text.eq_ignore_ascii_case("now") { Some(now) } else { since_1970(text) };
    found.or_else(exact).or_else(local).or_else(ago).ok_or_else(|| TIME_FORMS.to_owned())
}

/// Tells the operator which instant a flag was taken for.
pub(crate) fn announce(flag: &str, instant: Timestamp) {
    let local = instant.to_zoned_datetime(TimeZone::system());
    let here = match local.offset().seconds() {
        0 => String::new(),
        _ => local.strftime(" (%Y-%m-%d %H:%M:%S %:z here)").to_string(),
    };
    err(&format!("{flag} is {instant}{here}\n"));
}

/// A duration; a bare number counts seconds.
pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    duration(text, Duration::from_secs(1), "seconds")
}

/// A duration in milliseconds, which a bare number counts too.
pub(crate) fn milliseconds(text: &str) -> Result<u64, String> {
    let length = duration(text, Duration::from_millis(1), "milliseconds")?;
    Ok(u64::try_from(length.as_millis()).unwrap_or(u64::MAX))
}

fn duration(text: &str, unit: Duration, units: &str) -> Result<Duration, String> {
    let text = as_meant(text);
    let text = text.trim();
    let length = match text.parse::<f64>() {
        Ok(number) => Duration::try_from_secs_f64(number * unit.as_secs_f64()).ok(),
        Err(_) => with_units(text).and_then(|length| length.try_into().ok()),
    };
    length.ok_or_else(|| format!("write a number of {units}, or a duration such as 500ms, 90s or 1h30m"))
}

/// `1h30m`, `1.5h`, `2 days` or `PT90S`. A day has 24 hours; months and years have no fixed length.
fn with_units(text: &str) -> Option<SignedDuration> {
    // jiff would take the time of day `10:00:00` for ten hours.
    let span: Span = text.parse().ok().filter(|_| !text.contains(':'))?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()
}

/// `@SECONDS`, zero, or a number with as many digits as a recent time has. Other numbers could be dates or durations.
fn since_1970(text: &str) -> Option<Timestamp> {
    let is_seconds = text == "0" || matches!(text.split('.').next()?.len(), 9 | 10);
    let seconds = text.strip_prefix('@').or(is_seconds.then_some(text))?;
    Timestamp::strptime("%s%.f", seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two hours east of UTC, at noon UTC.
    fn read(text: &str) -> Result<String, String> {
        let zone = TimeZone::fixed(jiff::tz::Offset::constant(2));
        instant_at(text, &zone, "2026-12-17T12:00:00Z".parse().unwrap()).map(|instant| instant.to_string())
    }

    #[test]
    fn every_spelling_of_an_instant_is_read() {
        for text in [
            "2026-12-17T10:00:00Z",
            "2026-12-17t10:00:00z",
            "2026-12-17 10:00Z",
            "2026-12-17T11:00:00+01:00",
            "2026-12-17T10:00[UTC]",
            "20261217T100000Z",
            "2026-12-17T12:00:00",
            "2026-12-17 12:00:00,000",
            " 2026-12-17\u{a0}12:00 ",
            "2026-12-17T12",
            "1797501600",
            "@1797501600",
            "2h",
            "+2h",
            "-2h",
            "7200s",
            "1h60m",
            "1h 60m",
            "2 hours ago",
            "PT2H",
        ] {
            assert_eq!(read(text).as_deref(), Ok("2026-12-17T10:00:00Z"), "{text}");
        }
        for (text, expected) in [
            ("2026-12-17", "2026-12-16T22:00:00Z"),
            ("20261217", "2026-12-16T22:00:00Z"),
            ("1797501600.25", "2026-12-17T10:00:00.25Z"),
            ("3d", "2026-12-14T12:00:00Z"),
            ("1w", "2026-12-10T12:00:00Z"),
            ("1.5h", "2026-12-17T10:30:00Z"),
            ("now", "2026-12-17T12:00:00Z"),
            ("0", "1970-01-01T00:00:00Z"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_is_ambiguous_or_no_time_is_refused() {
        let times =
            ["01/02/2026", "01-02-26 10:00", "2026-13-01", "2026-02-30", "2026-12-17 10:00 CST", "10:00:00"];
        let undocumented =
            ["2026-12-17 11:00:00 +0100", "2026-12-17 10:00:00 UTC", "2026/12/17 12:00", "2026-1-7 9:05"];
        let numbers = ["20261217120000", "1797501600000", "2026-12"];
        for text in times.into_iter().chain(undocumented).chain(numbers).chain([
            "2026-12-17T10:00[Mars/Olympus]",
            "",
            "soon",
            "10",
            "2026",
            "1mo",
            "20-x",
        ]) {
            assert_eq!(read(text), Err(TIME_FORMS.into()), "{text}");
        }
    }

    #[test]
    fn a_bare_number_has_the_unit_of_its_flag() {
        for (text, expected) in [("10", 10.0), ("0.5", 0.5), ("1e1", 10.0), ("500ms", 0.5), ("1h30m", 5400.0)]
        {
            assert_eq!(seconds(text), Ok(Duration::from_secs_f64(expected)), "{text}");
        }
        assert_eq!(["30000", "30s", "4007"].map(milliseconds), [Ok(30_000), Ok(30_000), Ok(4007)]);
        assert!(["-1", "-1s", "nan", "inf", "long"].iter().all(|text| seconds(text).is_err()));
    }
}
