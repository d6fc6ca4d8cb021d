//! `--include` and `--exclude`: selects files by their path below the synchronised directory.

use std::str::FromStr;

use glob::MatchOptions;

/// A pattern with the rules of `.gitignore`, without negation.
#[derive(Debug, Clone)]
pub struct PathPattern {
    glob: glob::Pattern,
    /// Whether the pattern is matched against paths from the top directory, instead of against single names.
    anchored: bool,
    only_directories: bool,
}

impl FromStr for PathPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let path = text.trim_end_matches('/');
        let glob = path.trim_start_matches("./").trim_start_matches('/');
        if glob.is_empty() {
            return Err("the pattern is empty".into());
        }
        if text.starts_with('!') {
            return Err("`!` is not supported; combine --include and --exclude".into());
        }

        let glob = glob::Pattern::new(glob).map_err(|error| error.to_string())?;
        Ok(Self {
            glob,
            anchored: path.contains('/'),
            only_directories: path != text,
        })
    }
}

impl PathPattern {
    /// Returns whether the pattern matches `path` or one of its parents. A directory's path ends with a slash.
    fn matches(&self, path: &str) -> bool {
        let options = MatchOptions {
            require_literal_separator: true,
            ..MatchOptions::new()
        };
        let own = (!self.only_directories && !path.ends_with('/')).then_some(path);
        let mut candidates = path
            .match_indices('/')
            .map(|(at, _)| &path[..at])
            .chain(own);

        candidates.any(|candidate| {
            let name = candidate.rsplit('/').next().filter(|_| !self.anchored);
            self.glob.matches_with(name.unwrap_or(candidate), options)
        })
    }
}

/// The files that a transfer works on. Other files are neither copied nor removed.
#[derive(Debug, Clone, Default)]
pub struct PathFilter {
    /// If this is not empty, a file must match one of the patterns.
    pub include: Vec<PathPattern>,
    /// Overrides `include`.
    pub exclude: Vec<PathPattern>,
}

impl PathFilter {
    pub(crate) fn excludes(&self, path: &str) -> bool {
        self.exclude.iter().any(|pattern| pattern.matches(path))
    }

    pub(crate) fn selects(&self, path: &str) -> bool {
        !self.excludes(path)
            && (self.include.is_empty() || self.include.iter().any(|p| p.matches(path)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_gitignore() {
        let paths = ["a.tmp", "x/a.tmp", "x/y/b", "y/b", "z/y"];
        for (pattern, expected) in [
            ("*.tmp", "a.tmp x/a.tmp"),
            ("/*.tmp", "a.tmp"),
            ("./*.tmp", "a.tmp"),
            ("y", "x/y/b y/b z/y"),
            ("y/", "x/y/b y/b"),
            ("y/*", "y/b"),
            ("x/**", "x/a.tmp x/y/b"),
            ("**/y/b", "x/y/b y/b"),
        ] {
            let parsed: PathPattern = pattern.parse().unwrap();
            let found: Vec<_> = paths
                .into_iter()
                .filter(|path| parsed.matches(path))
                .collect();
            assert_eq!(found.join(" "), expected, "{pattern}");
        }

        assert!(
            ["", "/", "[a", "!a"]
                .iter()
                .all(|bad| bad.parse::<PathPattern>().is_err())
        );
    }
}
