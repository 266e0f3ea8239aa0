//! Runs the measurements that the options select, and reports their results.

use crate::options::Options;
use crate::place::Place;
use crate::results::{Figures, Results};
use crate::table::Row;
use crate::{Outcome, Rounds, page};

/// One run of the benchmark.
pub(crate) struct Bench {
    pub(crate) options: Options,
    /// Every row with its key, whether or not this run measures it. The page needs them all.
    rows: Vec<(String, Row)>,
    results: Results,
    skipped: Vec<String>,
    failed: Vec<String>,
}

impl Bench {
    pub(crate) fn new(options: Options) -> Self {
        Self {
            options,
            rows: Vec::new(),
            results: Results::default(),
            skipped: Vec::new(),
            failed: Vec::new(),
        }
    }

    /// Declares a row, and measures it if the options select `name`.
    pub(crate) async fn row(&mut self, name: &str, row: Row, measure: impl AsyncFnOnce(&Place) -> Outcome<Rounds>) {
        let measure = async |place: &Place| Ok([measure(place).await?]);
        self.run(name, [(name.to_owned(), row)], measure).await;
    }

    /// Like [`Self::row`], for rows that come from the same rounds. Each is recorded as `NAME/KEY`.
    pub(crate) async fn rows<const N: usize>(
        &mut self,
        name: &str,
        rows: [(&str, Row); N],
        measure: impl AsyncFnOnce(&Place) -> Outcome<[Rounds; N]>,
    ) {
        let rows = rows.map(|(key, row)| (format!("{name}/{key}"), row));
        self.run(name, rows, measure).await;
    }

    async fn run<const N: usize>(
        &mut self,
        name: &str,
        rows: [(String, Row); N],
        measure: impl AsyncFnOnce(&Place) -> Outcome<[Rounds; N]>,
    ) {
        let options = &self.options;
        let needs_all = !options.all && rows.iter().any(|(_, row)| row.table.needs_peers);
        let is_selected = options.rows.is_empty() || options.rows.iter().any(|text| name.contains(text));
        let is_published = rows.iter().any(|(key, _)| page::PUBLISHED.contains(&key.as_str()));

        if needs_all {
            self.skipped.push(format!("{name} (with --all)"));
        } else if options.no_measure || !is_selected || (options.write_docs && !is_published) {
            self.skipped.push(name.to_owned());
        } else {
            eprintln!("{name}");
            let measured = async { measure(&Place::new(options.quick, options.program.clone())?).await };
            match measured.await {
                Ok(rounds) => {
                    for ((key, _), rounds) in rows.iter().zip(&rounds) {
                        self.results.insert(key.clone(), Figures::summarize(rounds));
                    }
                }
                Err(error) => {
                    eprintln!("error: {error}");
                    self.failed.push(name.to_owned());
                }
            }
        }

        self.rows.extend(rows);
    }

    /// Prints the results and, if asked, records them. A row that was skipped or failed keeps its recorded figures.
    pub(crate) fn finish(self) -> Outcome<()> {
        if self.results.is_empty() && self.failed.is_empty() && !self.options.no_measure {
            let text = self.options.rows.join(",");
            let names = self.skipped.join(", ");
            return Err(format!("no measurement matches `{text}`; choose from {names}").into());
        }

        print!("{}", page::render_for_terminal(&self.rows, &self.results));

        if self.options.write_docs {
            let mut recorded = Results::load()?;
            recorded.update(self.results, &page::PUBLISHED)?;
            recorded.save()?;
            page::update(&self.rows, &recorded)?;
        }

        if !self.failed.is_empty() {
            return Err(format!("could not measure {}", self.failed.join(", ")).into());
        }
        Ok(())
    }
}
