//! `zkctl render`.

use super::prelude::*;

/// Show the files that deploy would write
#[derive(Parser)]
#[command(name = "render", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl render inventories/prod.yaml
  zkctl render --to /tmp/files
  zkctl render --monitoring --to monitoring")]
pub(super) struct Render {
    /// The inventory to act on
    #[arg(value_name = "INVENTORY", add = complete::inventories())]
    file: Option<PathBuf>,
    /// Write the files below this directory
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// Use the templates in this directory instead of the embedded ones
    #[arg(long, value_name = "DIR")]
    template_dir: Option<PathBuf>,
    /// Show files for Prometheus and Grafana instead
    #[arg(long, conflicts_with = "template_dir")]
    monitoring: bool,
}

impl Run for Render {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.file).operate(async |context, screen| {
            let to = self.to.as_deref();
            let files = match self.monitoring {
                true => features::render_monitoring(context, to)?,
                false => features::render(context, self.template_dir.as_deref(), to)?,
            };
            let mut listed = Vec::new();
            for file in &files {
                let (name, path) =
                    (file.name.display().to_string(), to.map(|to| to.join(&file.name).display().to_string()));
                match path {
                    _ if screen.json => {
                        listed.push(json!({ "name": name, "path": path, "content": file.content }))
                    }
                    Some(path) => out(&format!("{path}\n")),
                    None => out(&format!("==> {name} <==\n{}\n", file.content)),
                }
            }
            if screen.json {
                print_json(&json!({ "schema": 1, "files": listed }));
            }
            Ok(0)
        })
    }
}
