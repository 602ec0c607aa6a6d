//! Finds the nodes and regions whose clocks differ, from what the members have measured.
//! Nobody knows the right time, so all are compared with the member that most others agree with.

use driftkv_proto::v1::StatusReply;

/// Clocks that are closer than this count as equal.
const SKEW_MIN_MS: u64 = 1_000;

/// A clock that differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skew<'a> {
    /// The node or region that has it.
    pub name: &'a str,
    /// Whether that is a region.
    pub is_region: bool,
    /// The member that has measured it.
    pub reference: &'a str,
    /// How far it is at least ahead of that member's, or behind if negative.
    pub offset_ms: i64,
}

impl Skew<'_> {
    /// The words that follow "the clock of". `time` writes milliseconds for people.
    pub fn describe(&self, time: fn(u64) -> String) -> String {
        let (kind, way) =
            (if self.is_region { "the region " } else { "" }, if self.offset_ms > 0 { "ahead of" } else { "behind" });
        // The offset is a lower bound, so it falls just short of a round number.
        let rounded_ms = self.offset_ms.unsigned_abs().saturating_add(500) / 1_000 * 1_000;
        format!("{kind}{} is {} {way} that of {}", self.name, time(rounded_ms), self.reference)
    }
}

/// The members whose clocks differ, and then the regions.
pub fn skews<'a>(members: &[&'a StatusReply]) -> Vec<Skew<'a>> {
    let Some(reference) = reference(members) else { return Vec::new() };
    let differing = offsets(reference).filter(|(_, offset_ms)| differs(*offset_ms));
    let nodes =
        differing.map(|(name, offset_ms)| Skew { name, is_region: false, reference: &reference.name, offset_ms });
    nodes.chain(of_regions(members)).collect()
}

/// The regions whose clocks differ. Each member measures only its gateway, so the largest difference counts.
pub fn of_regions<'a>(members: &[&'a StatusReply]) -> Vec<Skew<'a>> {
    let Some(reference) = reference(members) else { return Vec::new() };
    let agrees = |it: &StatusReply| {
        it.name == reference.name || offsets(reference).any(|(name, ms)| name == it.name && !differs(ms))
    };
    let mut all = Vec::new();
    for member in members.iter().filter(|member| agrees(member)) {
        for region in &member.regions {
            let offset_ms = region.clock_offset_ms.filter(|ms| differs(*ms));
            all.extend(offset_ms.map(|offset_ms| Skew {
                name: &region.name,
                is_region: true,
                reference: &member.name,
                offset_ms,
            }));
        }
    }
    all.sort_by_key(|skew| (skew.name, std::cmp::Reverse(skew.offset_ms.unsigned_abs() / SKEW_MIN_MS)));
    all.dedup_by_key(|skew| skew.name);
    all
}

fn reference<'a>(members: &[&'a StatusReply]) -> Option<&'a StatusReply> {
    let rank = |it: &&StatusReply| (offsets(it).filter(|(_, ms)| !differs(*ms)).count(), offsets(it).count());
    members.iter().copied().filter(|member| member.survey.is_some()).rev().max_by_key(rank)
}

fn offsets(member: &StatusReply) -> impl Iterator<Item = (&str, i64)> {
    member.survey.iter().flat_map(|survey| &survey.clock_offsets_ms).map(|(name, ms)| (name.as_str(), *ms))
}

fn differs(offset_ms: i64) -> bool {
    offset_ms.unsigned_abs() >= SKEW_MIN_MS
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::{RegionStatus, SurveyStatus};

    use super::*;

    /// What is said of members with these clocks, beside a region with the clock `us_ms`.
    fn said(clocks_ms: &[i64], us_ms: i64) -> Vec<String> {
        let named = || clocks_ms.iter().enumerate().map(|(index, ms)| (format!("n{index}"), *ms));
        let members = named().map(|(name, own_ms)| {
            let clock_offsets_ms = named().filter(|(it, _)| *it != name).map(|(it, ms)| (it, ms - own_ms)).collect();
            let us =
                RegionStatus { name: "us".to_owned(), clock_offset_ms: Some(us_ms - own_ms), ..Default::default() };
            let survey = Some(SurveyStatus { clock_offsets_ms, ..SurveyStatus::default() });
            StatusReply { name, survey, regions: vec![us], ..StatusReply::default() }
        });
        let members: Vec<StatusReply> = members.collect();
        skews(&members.iter().collect::<Vec<_>>()).iter().map(|skew| skew.describe(|ms| ms.to_string())).collect()
    }

    #[test]
    fn only_the_clock_that_disagrees_with_most_is_named() {
        assert_eq!(said(&[0, 300, -300], 500), [""; 0]);
        assert_eq!(said(&[-4_998, 0, 0], 0), ["n0 is 5000 behind that of n1"]);
        assert_eq!(said(&[0, 2_000], 0), ["n1 is 2000 ahead of that of n0"]);
        assert_eq!(said(&[0, 0, 0], 9_000), ["the region us is 9000 ahead of that of n0"]);
    }
}
