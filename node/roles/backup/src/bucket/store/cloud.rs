//! A bucket in S3, Google Cloud Storage or Azure.
//!
//! The files with its credentials are read before each request, which costs little compared with
//! the request. So a command that runs for months uses renewed credentials at once.

use super::client::{self, Client};
use super::failure::{described, failure, is_expiry, is_unsupported};
use super::settings::{FILE_VARIABLE, Settings, Variables, is_true};
use super::{Credentials, Provider, delete_from, http, path_in};
use crate::bucket::{Listed, Objects, Page, RequestError, Sent};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use object_store::list::PaginatedListOptions;
use object_store::path::Path;
use object_store::{Error, GetOptions, GetRange, ObjectMeta, PutOptions};
use std::sync::{Arc, Mutex, PoisonError};

pub struct Cloud {
    provider: Provider,
    bucket: String,
    prefix: Path,
    credentials: Credentials,
    environment: Variables,
    current: Mutex<Current>,
}

struct Current {
    session: Arc<Session>,
    /// Why the files cannot be used as they are now. Each reason is logged once.
    problem: Option<String>,
}

/// A client, and what it was made from.
struct Session {
    client: Box<dyn Client>,
    settings: Settings,
}

impl Cloud {
    /// Opens `BUCKET/PATH`. It sends no request.
    pub fn open(
        provider: Provider,
        location: &str,
        credentials: Credentials,
        environment: Variables,
    ) -> Result<Cloud, String> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        let prefix = Path::parse(prefix).map_err(|why| format!("its path is invalid: {why}"))?;

        let settings = Settings::read(provider, credentials, &environment)?;
        let client = client::build(provider, bucket, &settings)?;
        let current =
            Mutex::new(Current { session: Arc::new(Session { client, settings }), problem: None });
        Ok(Cloud { provider, bucket: bucket.to_owned(), prefix, credentials, environment, current })
    }

    /// The client with the newest credentials. While a file is missing or incomplete, the last ones
    /// stay in use.
    fn session(&self) -> Arc<Session> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let problem = self.renew(&mut current.session).err();
        if let Some(why) = problem.as_ref().filter(|_| problem != current.problem) {
            tracing::warn!(
                "the earlier credentials of the bucket {} stay in use: {why}",
                self.bucket
            );
        }
        current.problem = problem;
        current.session.clone()
    }

    fn renew(&self, session: &mut Arc<Session>) -> Result<(), String> {
        let settings = Settings::read(self.provider, self.credentials, &self.environment)?;
        if settings != session.settings {
            let client = client::build(self.provider, &self.bucket, &settings)?;
            *session = Arc::new(Session { client, settings });
            tracing::info!("the renewed credentials of the bucket {} are in use", self.bucket);
        }
        Ok(())
    }

    /// Expired credentials are worth another attempt only if they can be renewed while this process
    /// runs.
    fn failure(&self, error: Error) -> RequestError {
        if !is_expiry(&error) {
            return failure(error);
        }

        let why = format!("{}. The credentials have expired", described(&error));
        match (&self.session().settings.file, self.credentials) {
            (Some(file), _) => RequestError::Failed(format!("{why}: renew them in {file}")),
            (None, Credentials::CloudIdentity) => RequestError::Failed(why),
            (None, Credentials::Environment) => RequestError::Refused(format!(
                "{why}: start again with new ones. To renew them without a restart, set \
                 {FILE_VARIABLE}"
            )),
        }
    }

    /// As [`Cloud::failure`], for a request with a feature that some servers with the API of S3
    /// lack.
    fn failure_with_advice(&self, error: Error, advice: &str) -> RequestError {
        match self.provider == Provider::S3 && is_unsupported(&error) {
            true => RequestError::Refused(format!("{}. {advice}", described(&error))),
            false => self.failure(error),
        }
    }

    fn listed(&self, object: &ObjectMeta) -> Option<Listed> {
        let name: Path = object.location.prefix_match(&self.prefix)?.collect();
        Some(Listed { name: name.into(), bytes: object.size })
    }
}

impl Objects for Cloud {
    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
        sent: Sent,
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move {
            let mut options = PutOptions::default();
            options.extensions.insert(sent);
            let path = path_in(&self.prefix, name);
            let outcome =
                self.session().client.put_opts(&path, http::in_pieces(&bytes), options).await;

            let advice = "If the server knows no checksums, set AWS_CHECKSUM_ALGORITHM=none; \
                          Object Lock needs them";
            outcome.map(drop).map_err(|error| self.failure_with_advice(error, advice))
        })
    }

    fn get<'a>(&'a self, name: &'a str, from: u64) -> BoxStream<'a, Result<Bytes, RequestError>> {
        let opening = async move {
            let options = GetOptions {
                range: (from > 0).then_some(GetRange::Offset(from)),
                ..GetOptions::default()
            };
            let answer =
                self.session().client.get_opts(&path_in(&self.prefix, name), options).await?;
            Ok(answer.into_stream())
        };
        let pieces = opening.try_flatten_stream().map_err(|error| match error {
            Error::NotFound { .. } => RequestError::NotFound,
            error => self.failure(error),
        });
        pieces.boxed()
    }

    fn list<'a>(
        &'a self,
        folder: &'a str,
        after: Option<&'a str>,
        token: Option<String>,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        Box::pin(async move {
            let session = self.session();
            // These stores cannot begin a list at a name.
            let lists_all = ["AWS_S3_EXPRESS", "AZURE_STORAGE_USE_EMULATOR"]
                .iter()
                .any(|name| session.settings.get(name).is_some_and(is_true));
            let offset =
                after.filter(|_| !lists_all).map(|after| path_in(&self.prefix, after).into());
            let options = PaginatedListOptions {
                offset,
                page_token: token,
                ..PaginatedListOptions::default()
            };
            let prefix = format!("{}/", path_in(&self.prefix, folder));
            let answer = session.client.list_paginated(Some(&prefix), options).await;
            let page = answer.map_err(|error| self.failure(error))?;

            let objects = page.result.objects.iter().filter_map(|object| self.listed(object));
            Ok(Page {
                objects: objects.filter(|object| Some(object.name.as_str()) > after).collect(),
                next: page.page_token.filter(|token| !token.is_empty()),
            })
        })
    }

    fn delete<'a>(&'a self, names: &'a mut Vec<String>) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move {
            let outcome = delete_from(&*self.session().client, &self.prefix, names).await;
            let advice = "If the server knows no bulk deletes, set AWS_DISABLE_BULK_DELETE=true";
            outcome.map_err(|error| self.failure_with_advice(error, advice))
        })
    }
}
