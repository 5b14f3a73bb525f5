//! JAAS files: reading never panics, and users survive being written again with Java's escapes.

use super::Target;
use harness::generate;
use zkctl::config::Jaas;
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target = Target { name: "jaas", run, sample, memory: (1024, 1 << 16), runs: 3000 };

const MODULE: &str = "a.DigestLoginModule required";

pub(crate) fn run(data: &[u8]) {
    let property = |name: &str| (name == "p").then(|| "value".to_owned());
    let jaas = match Jaas::read("f", data, &[("Server", true)], &property) {
        Ok(jaas) => jaas,
        Err(problem) => return assert!(!problem.reason.is_empty()),
    };
    let Ok(Some(section)) = jaas.section("Server") else { return };
    let mut users = section.users();
    // Java has no escape for this.
    users.retain(|_, password| !password.contains("${"));
    let escape = |c: char| if c.is_ascii() { format!("\\{:03o}", u32::from(c)) } else { c.into() };
    let quoted = |text: &str| format!("\"{}\"", text.chars().map(escape).collect::<String>());
    let option = |(name, password): (&String, &String)| {
        format!(" {}={}", quoted(&format!("user_{name}")), quoted(password))
    };
    let written = format!("Server {{ {MODULE}{}; }};", users.iter().map(option).collect::<String>());
    let again = Jaas::parse("f", &written).unwrap();
    assert_eq!(again.section("Server").unwrap().unwrap().users(), users);
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let mut text =
        format!("{}Server {{\n{MODULE}", generate::of(prng, &["", "\u{feff}", "// a\n", "# b\n", "A {};"]));
    for n in 0..prng.below(4) {
        let blank = generate::of(prng, &[" ", "\r\n\t", "\n\u{a0} ", " /* c */ "]);
        let value = generate::of(
            prng,
            &["\"x\"", "x", "12", "'x'", "“x”", "\"\\154\\b\\\"\"", "\"${p}${/}${{q}}\"", "\"é\n"],
        );
        text += &format!("{blank}user_{n}={value}");
    }
    text += ";\n};\n";
    if prng.chance(1, 8) {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect()
    } else {
        text.into_bytes()
    }
}
