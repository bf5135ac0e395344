//! Finds the row and the database of a request.

use super::table::ROUTES;
use super::{Mount, Route};
use crate::http::problem::Problem;
use beam_wire::DatabaseName;
use beam_wire::database::DatabaseNameError;
use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;

/// What a request's URL names.
pub struct Address {
    /// If no row of its path has its method, this is the first of them.
    pub route: &'static Route,
    /// The name of the database; none unless the path names one.
    pub database: Option<Result<DatabaseName, DatabaseNameError>>,
    /// The length of its mount in the path, such as that of `/db/NAME`, or zero.
    pub prefix_bytes: usize,
}

impl Address {
    pub fn of(head: &Parts) -> Address {
        let (mount, database, prefix_bytes) = mount_of(head.uri.path());
        let path = &head.uri.path()[prefix_bytes..];
        let is_mounted = |route: &Route| {
            route.mount == mount
                || route.mount == Mount::Database && matches!(mount, Mount::Root | Mount::Dataset)
        };
        let first = ROUTES.iter().find(|route| is_mounted(route) && route.has_path(path));
        let first = first.expect("each mount has a row for any path");

        let route = rows_beside(first, head).find(|route| route.has_method(&head.method));
        let route = route.or_else(|| rows_beside(first, head).next()).unwrap_or(first);
        Address { route, database, prefix_bytes }
    }

    /// Fails with the methods of its path, unless the request has one of them.
    pub fn check_method(&self, head: &Parts) -> Result<(), Problem> {
        if self.route.has_method(&head.method) {
            return Ok(());
        }
        let mut allowed = Vec::new();
        for method in rows_beside(self.route, head).flat_map(|route| route.methods.split(", ")) {
            if !allowed.contains(&method) {
                allowed.push(method);
            }
        }
        Err(Problem::method(&allowed.join(", ")))
    }
}

/// The rows with the same path that fit a request, whatever its method.
fn rows_beside<'h>(
    route: &'static Route,
    head: &'h Parts,
) -> impl Iterator<Item = &'static Route> + 'h {
    let same_path =
        ROUTES.iter().filter(move |other| (other.mount, other.path) == (route.mount, route.path));
    same_path.filter(move |other| other.when.is_none_or(|holds| holds(head)))
}

fn mount_of(path: &str) -> (Mount, Option<Result<DatabaseName, DatabaseNameError>>, usize) {
    for (beginning, mount) in [
        ("/db/", Mount::Dataset),
        ("/repositories/", Mount::Repository),
        ("/rest/repositories/", Mount::GraphDb),
    ] {
        let Some(below) =
            path.strip_prefix(beginning).filter(|below| !below.trim_matches('/').is_empty())
        else {
            continue;
        };
        let segment = below.split('/').next().unwrap_or_default();
        let prefix_bytes = beginning.len() + segment.len();
        return match &*percent_decode_str(segment).decode_utf8_lossy() {
            "$" if mount == Mount::Dataset => (Mount::Administration, None, prefix_bytes),
            name => (mount, Some(name.parse()), prefix_bytes),
        };
    }
    (Mount::Root, None, 0)
}
