//! Times and durations in flags.

use std::time::Duration;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Span, SpanRelativeTo, Timestamp};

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
    let ago = || {
        let length = text.strip_prefix('-').or(text.strip_suffix(" ago")).unwrap_or(text);
        Some(now.checked_sub(with_units(length)?).unwrap_or(Timestamp::UNIX_EPOCH))
    };
    let found = if text.eq_ignore_ascii_case("now") { Some(now) } else { since_1970(text) };
    found.or_else(|| calendar(text, zone)).or_else(ago).ok_or_else(|| TIME_FORMS.to_owned())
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
        Err(_) => with_units(text),
    };
    length.ok_or_else(|| format!("write a number of {units}, or a duration such as 500ms, 90s or 1h30m"))
}

/// `1h30m`, `1.5h`, `2 days` or `PT90S`. A day has 24 hours; months and years have no fixed length.
fn with_units(text: &str) -> Option<Duration> {
    // jiff would take the time of day `10:00:00` for ten hours.
    let span: Span = text.parse().ok().filter(|_| !text.contains(':'))?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

/// `@SECONDS`, or a number with as many digits as the seconds or milliseconds of a recent time. Other numbers could be
/// dates or durations.
fn since_1970(text: &str) -> Option<Timestamp> {
    let number = text.strip_prefix('@').unwrap_or(text);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let value: i64 = whole.parse().ok()?;
    match whole.len() {
        13 => Timestamp::from_millisecond(value).ok(),
        digits if matches!(digits, 9 | 10) || number != text || value == 0 => {
            let milliseconds: i64 = format!("{fraction:0<3.3}").parse().ok()?;
            Timestamp::from_millisecond(value.checked_mul(1000)?.checked_add(milliseconds)?).ok()
        }
        _ => None,
    }
}

/// A date, year first, with as much of a time as is given, and perhaps an offset or the name of a zone.
fn calendar(text: &str, zone: &TimeZone) -> Option<Timestamp> {
    let named = |name: &str| match name.to_ascii_uppercase().as_str() {
        "UTC" | "GMT" | "Z" => Some(TimeZone::UTC),
        // Abbreviations such as CST are ambiguous.
        _ => name.contains('/').then(|| TimeZone::get(name).ok())?,
    };
    if let Ok(instant) = text.parse() {
        return Some(instant);
    }
    if let Some((time, name)) = text.strip_suffix(']').and_then(|text| text.split_once('[')) {
        return calendar(time, &named(name)?);
    }
    if let Some((time, last)) = text.rsplit_once(' ') {
        if let Some(zone) = named(last) {
            return calendar(time, &zone);
        }
        if last.starts_with(['+', '-']) {
            return format!("{}{last}", time.replace('/', "-")).parse().ok();
        }
    }
    let text = text.replace('/', "-");
    let text = text.trim_end_matches(['T', ':', '-']);
    let lenient = |pattern| DateTime::strptime(pattern, text).ok();
    let civil = match text.len() {
        7 => format!("{text}-01").parse().ok(),
        14 if text.bytes().all(|byte| byte.is_ascii_digit()) => lenient("%Y%m%d%H%M%S"),
        _ => None,
    };
    let is_year_first = text.find('-') == Some(4);
    let unpadded =
        || ["%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M"].into_iter().find_map(lenient).filter(|_| is_year_first);
    let civil = || zone.to_timestamp(civil.or_else(|| text.parse().ok()).or_else(unpadded)?).ok();
    text.parse().ok().or_else(civil)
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
            "2026-12-17 11:00:00 +0100",
            "2026/12/17 05:00:00 -05:00",
            "2026-12-17 10:00:00 UTC",
            "2026-12-17T10:00[UTC]",
            "20261217T100000Z",
            "2026-12-17T12:00:00",
            "2026-12-17 12:00:00,000",
            " 2026-12-17\u{a0}12:00 ",
            "2026-12-17T12",
            "2026/12/17 12:00",
            "20261217120000",
            "1797501600",
            "@1797501600",
            "1797501600000",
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
            ("2026-12", "2026-11-30T22:00:00Z"),
            ("2026-1-7 9:05", "2026-01-07T07:05:00Z"),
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
        for text in times.into_iter().chain(["", "soon", "10", "2026", "1mo", "20-x"]) {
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
