//! What the views report about versions, taken together. Plain data in, plain data out.

use beam_remote::view::View;
use beam_wire::message::view::ViewState;
use beam_wire::space::overlay;
use beam_wire::{Epoch, LogIndex, Point, Range, Space, Version};

/// No serving view covers this point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no view serves {point} of the {space} space", point = format_args!("{:016x}", .point.0))]
pub struct Uncovered {
    /// The space.
    pub space: Space,
    /// The lowest such point.
    pub point: Point,
}

/// The newest epoch that any view knows.
pub fn epoch<'a>(views: impl IntoIterator<Item = &'a View>) -> Option<Epoch> {
    views.into_iter().filter_map(|v| v.status.epoch).max()
}

/// Whether no view answers, and some keep data from which they do not: they have refused the log.
pub fn have_refused(table: &[View]) -> bool {
    let has_refused =
        |view: &View| view.status.state == ViewState::Damaged && view.status.epoch.is_some();
    !table.iter().any(|view| view.status.state.answers()) && table.iter().any(has_refused)
}

/// The newest version that the given views cover: for every range of every space, one of them has
/// applied it.
pub fn covered<'a>(
    views: impl IntoIterator<Item = &'a View> + Clone,
) -> Result<Version, Uncovered> {
    let none = Uncovered { space: Space::Subject, point: Point(0) };
    let epoch = epoch(views.clone()).ok_or(none)?;
    let serving =
        views.into_iter().filter(|v| v.status.epoch == Some(epoch) && v.status.state.answers());
    let held: Vec<_> = serving
        .flat_map(|v| v.status.serves.iter().map(|served| (served, v.status.applied)))
        .collect();
    let mut index = LogIndex(u64::MAX);
    for space in Space::ALL {
        let held = held.iter().filter(|(served, _)| served.space == space);
        for (range, applied) in
            overlay(&held.map(|(served, applied)| (served.range, *applied)).collect::<Vec<_>>())
        {
            let newest =
                applied.into_iter().max().ok_or(Uncovered { space, point: range.first })?;
            index = index.min(newest);
        }
    }
    Ok(Version { epoch, index })
}

/// The oldest index at which these points can be read: for each of them, a serving view keeps it.
/// None if no view serves one of them.
pub fn oldest<'a>(
    views: impl IntoIterator<Item = &'a View>,
    epoch: Epoch,
    space: Space,
    wanted: &[Range],
) -> Option<LogIndex> {
    let serving =
        views.into_iter().filter(|v| v.status.epoch == Some(epoch) && v.status.state.answers());
    let held: Vec<(Range, LogIndex)> = serving
        .flat_map(|v| v.status.serves.iter().map(|served| (served, v.status.oldest)))
        .filter_map(|(served, oldest)| (served.space == space).then_some((served.range, oldest)))
        .collect();
    let asked = |piece: &Range| wanted.iter().any(|range| range.intersect(piece).is_some());
    let pieces = overlay(&held).into_iter().filter(|(piece, _)| asked(piece));
    pieces
        .map(|(_, oldest)| oldest.into_iter().min())
        .try_fold(LogIndex(0), |newest, oldest| Some(newest.max(oldest?)))
}

/// The newest version that any view knows to be committed.
pub fn committed(table: &[View]) -> Option<Version> {
    let epoch = epoch(table)?;
    let same = table.iter().filter(|v| v.status.epoch == Some(epoch));
    let index = same.map(|v| v.status.committed.max(v.status.applied)).max()?;
    Some(Version { epoch, index })
}

/// The number of newest entries whose verdicts every view knows. Views that have refused the log,
/// or are damaged, judge nothing.
pub fn window(table: &[View]) -> Option<u64> {
    let epoch = epoch(table)?;
    let judges =
        |view: &&View| view.status.epoch == Some(epoch) && view.status.state != ViewState::Damaged;
    let reported = table.iter().filter(judges).map(|v| v.status.window);
    reported.filter(|window| *window > 0).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::testing::view;

    const ALL: &[(Space, Range)] =
        &[(Space::Subject, Range::ALL), (Space::Object, Range::ALL), (Space::Term, Range::ALL)];

    fn part(i: u32, n: u32) -> Vec<(Space, Range)> {
        Space::ALL.map(|s| (s, Range::partition(i, n))).to_vec()
    }

    #[test]
    fn each_point_counts_with_its_most_advanced_view() {
        let views = [
            view("a", &part(0, 2), 90),
            view("b", &part(0, 2), 100),
            view("c", &part(1, 2), 95),
            view("d", &part(1, 2), 80),
        ];
        assert_eq!(covered(&views).unwrap().index, LogIndex(95));
        let third = view("e", &part(2, 3), 97);
        let with_third: Vec<&View> = views.iter().chain([&third]).collect();
        assert_eq!(
            covered(with_third).unwrap().index,
            LogIndex(95),
            "from 1/2 to 2/3 it is still c alone"
        );
    }

    #[test]
    fn a_point_without_a_view_is_named() {
        let views = [view("a", &part(0, 2), 90), view("b", &part(2, 3), 90)];
        let uncovered = Uncovered { space: Space::Subject, point: Range::partition(1, 2).first };
        assert_eq!(covered(&views), Err(uncovered));
        assert!(uncovered.to_string().contains("8000000000000000 of the subject space"));
        let without_terms = [view("a", &ALL[..2], 90)];
        assert_eq!(covered(&without_terms), Err(Uncovered { space: Space::Term, point: Point(0) }));
        assert!(covered(&[]).is_err());
    }

    #[test]
    fn a_version_can_be_read_where_one_view_of_each_point_keeps_it() {
        let mut views =
            [view("a", &part(0, 2), 90), view("b", &part(0, 2), 90), view("c", &part(1, 2), 90)];
        for (view, oldest) in views.iter_mut().zip([40, 30, 50]) {
            view.set(|s| s.oldest = LogIndex(oldest));
        }
        let of =
            |wanted: &[Range]| oldest(&views, Epoch(1), Space::Object, wanted).map(|index| index.0);
        assert_eq!(of(&[Range::ALL]), Some(50));
        assert_eq!(
            of(&[Range::partition(0, 4), Range::partition(1, 4)]),
            Some(30),
            "c is not asked"
        );
        assert_eq!(
            oldest(&views[..2], Epoch(1), Space::Object, &[Range::ALL]),
            None,
            "no view serves the second half"
        );
        assert_eq!(oldest(&views, Epoch(2), Space::Object, &[Range::ALL]), None);
    }

    #[test]
    fn bootstrapping_views_and_older_epochs_do_not_count() {
        let old = view("a", ALL, 500);
        let mut new = view("b", ALL, 7);
        new.set(|s| s.epoch = Some(Epoch(2)));
        assert_eq!(covered([&old, &new]), Ok(Version { epoch: Epoch(2), index: LogIndex(7) }));
        let mut bootstrapping = view("c", ALL, 9);
        for state in [ViewState::Booting, ViewState::Damaged] {
            bootstrapping.set(|s| s.state = state);
            assert_eq!(covered([&old, &bootstrapping]).unwrap().index, LogIndex(500));
        }
    }

    #[test]
    fn the_newest_version_that_a_view_has_heard_of_counts() {
        let heard = |epoch, applied, committed| {
            let mut view = view("a", &[], applied);
            view.set(|s| (s.epoch, s.committed) = (Some(Epoch(epoch)), LogIndex(committed)));
            view
        };
        let newest =
            |views: &[View]| committed(views).map(|newest| (newest.epoch.0, newest.index.0));
        assert_eq!(newest(&[]), None);
        assert_eq!(newest(&[heard(1, 70, 90), heard(1, 80, 80)]), Some((1, 90)));
        assert_eq!(
            newest(&[heard(1, 95, 90), heard(1, 80, 80)]),
            Some((1, 95)),
            "what is applied is committed"
        );
        assert_eq!(
            newest(&[heard(1, 500, 500), heard(2, 60, 65)]),
            Some((2, 65)),
            "the higher index is of the older epoch"
        );
    }
}
