//! Questions and results without their types, so that choosing, hedging and retrying are compiled
//! once for all of them.

use crate::exposure::Exposure;
use crate::{Question, Topic};
use beam_remote::view::View;
use beam_wire::message::tagged::Encoded;
use beam_wire::{CallError, Name, Range, codec};
use std::any::Any;

/// A [`Question`] of any type.
pub(crate) trait AnyQuestion: Sync {
    fn topic(&self) -> Topic<'_>;
    fn limit(&self) -> usize;
    fn accepts(&self, view: &View) -> bool;
    fn exposure(&self) -> Option<&Exposure>;
    fn is_harmless(&self) -> bool;
    fn prefers(&self) -> Option<&Name>;
    fn joins_ranges(&self) -> bool;
    /// The request for one range, or for `all_ranges` of a view unless that is empty.
    fn request(&self, range: Range, all_ranges: &[Range]) -> Request<'_>;
}

/// The request for one range.
pub(crate) struct Request<'a> {
    pub encoded: Encoded,
    /// See [`Question::expects`].
    pub expected: usize,
    pub take: Take<'a>,
}

/// Decodes and checks the reply of a view.
type Take<'a> = Box<dyn Fn(&Name, &[u8]) -> Result<Results, CallError> + Send + 'a>;

impl<Q: Question> AnyQuestion for Q {
    fn topic(&self) -> Topic<'_> {
        Question::topic(self)
    }

    fn limit(&self) -> usize {
        Question::limit(self)
    }

    fn accepts(&self, view: &View) -> bool {
        Question::accepts(self, view)
    }

    fn exposure(&self) -> Option<&Exposure> {
        Question::exposure(self)
    }

    fn is_harmless(&self) -> bool {
        Question::is_harmless(self)
    }

    fn prefers(&self) -> Option<&Name> {
        Question::prefers(self)
    }

    fn joins_ranges(&self) -> bool {
        Question::joins_ranges(self)
    }

    fn request(&self, range: Range, all_ranges: &[Range]) -> Request<'_> {
        let request = if all_ranges.is_empty() {
            Question::request(self, range)
        } else {
            self.joined_request(all_ranges)
        };
        Request {
            encoded: Encoded::of(&request),
            expected: self.expects(&request),
            take: Box::new(move |view, reply| {
                let mut found = self.take(&request, codec::decode(reply)?)?;
                found.iter_mut().for_each(|found| self.came_from(view, found));
                Ok(Results { count: found.len(), chunks: vec![Box::new(found)] })
            }),
        }
    }
}

/// What some replies have found. Each chunk is a `Vec` of the question's results.
#[derive(Default)]
pub(crate) struct Results {
    count: usize,
    chunks: Vec<Box<dyn Any + Send>>,
}

impl Results {
    pub fn concat(all: Vec<Results>) -> Results {
        let mut results = Results::default();
        all.into_iter().for_each(|more| results.extend(more));
        results
    }

    pub fn len(&self) -> usize {
        self.count
    }

    pub fn extend(&mut self, more: Results) {
        self.count += more.count;
        self.chunks.extend(more.chunks);
    }

    pub fn into_typed<F: 'static>(self) -> Vec<F> {
        let mut found = Vec::with_capacity(self.count);
        for mut chunk in self.chunks {
            found.append(chunk.downcast_mut().expect("a question has one type of results"));
        }
        found
    }
}
