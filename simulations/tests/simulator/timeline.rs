//! Compares the timeline of `timeline/trace.txt` with `timeline/timeline.txt`. Set `SNAPSHOTS=overwrite` to update the latter.

use std::path::Path;

use bursar_simulations::trace::timeline::Timeline;
use snapbox::{Data, assert_data_eq};

#[test]
fn timeline_matches_the_golden_file() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/simulator/timeline/timeline.txt");
    let timeline = Timeline::of(include_str!("timeline/trace.txt")).to_string();
    assert_data_eq!(&timeline, Data::read_from(&golden, None).raw());
    for line in timeline.lines() {
        assert!(line.chars().count() <= 120, "{line}");
    }
}
