//! Template settings shared by the hosts' files and new inventories.

use minijinja::{Environment, Error, UndefinedBehavior, syntax::SyntaxConfig};

/// An empty environment. Undefined variables are errors, and lines with only a block tag produce no output.
pub(crate) fn environment() -> Result<Environment<'static>, Error> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_syntax(
        SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true).build()?,
    );
    Ok(environment)
}
