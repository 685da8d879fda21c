//! Reads both brokers, reports what a migration would do, and imports the definitions.

mod document;
mod report;
mod survey;

use std::collections::BTreeSet;

use serde_json::Value;
use tanda_api::definitions::ImportReport;

use self::{document::Document, report::Report, survey::Survey};
use super::{api::Api, error::Error, source::Source};
use crate::{
    definitions::{DRY_RUN_PATH, IMPORT_TIMEOUT, PATH},
    failure::Failure,
    http_client::{HttpClient, decode},
    note::note,
};

pub(super) struct Plan {
    pub(super) report: Report,
    document: Value,
    http: HttpClient,
}

impl Plan {
    /// Changes nothing on either broker.
    pub(super) async fn prepare(
        source: &Source,
        tanda: &Api,
        target_overview: &Value,
        mut http: HttpClient,
    ) -> Result<Self, Failure> {
        let mut document = Document(source.api.read(PATH).await?);
        if let Some(vhost) = &source.api.vhost {
            document.select_vhost(vhost)?;
        }
        let queues = source.api.queues().await?;
        let mut report = Report::new(source, tanda, target_overview);
        let mut survey = Survey {
            source,
            queues: &queues,
            definitions: &document.0,
            report: &mut report,
        };
        survey.run().await?;
        for vhost in queues.keys().map(|it| &it.vhost).collect::<BTreeSet<_>>() {
            match source.connect(vhost).await {
                Ok(connection) => connection.close().await,
                Err(error @ Error::Unavailable(_)) => return Err(error.into()),
                Err(error) => {
                    let text = format!("the messages of the virtual host {vhost:?}: {error}");
                    report.cannot_move.push(text);
                }
            }
        }
        document.adapt(&queues);
        document.omit_existing(&tanda.read(PATH).await?, &mut report);
        http.timeout = IMPORT_TIMEOUT;
        report.add_import(decode(&http.ask(DRY_RUN_PATH, &document.0).await?)?);
        let document = document.0;
        Ok(Self {
            report,
            document,
            http,
        })
    }

    /// A refused entry does not end the migration, because the other queues can still move.
    pub(super) async fn import(&mut self) -> Result<(), Failure> {
        let imported: ImportReport = decode(&self.http.ask(PATH, &self.document.take()).await?)?;
        note("imported the definitions");
        for entry in imported.rejected {
            note(format_args!("warning: Tanda refused {entry}"));
        }
        Ok(())
    }
}
