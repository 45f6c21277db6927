//! The number of a limit, and the evidence for it.
//!
//! Each limit is measured twice. The lenient reading decides everything that is borderline in
//! favor of the cluster, and the strict one against it. The engine must be between the two.

use serde_json::Value as Json;

use crate::faults::{Faults, POWER_CUTS};
use crate::language::{excepts_start_up, number, text};
use crate::log::{Client, Log, Request, api, at, float, wall_time};
use crate::time::{FOREVER, Period, Periods};
use crate::{Clock, MAX_SILENCE};

const MIN_OUTAGE: f64 = 0.5;
const MIN_REQUESTS: usize = 40;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Evidence {
    Complete,
    /// It might have arrived if the run had waited longer.
    Pending,
    Missing,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Measurement {
    pub(crate) value: f64,
    pub(crate) evidence: Evidence,
}

#[derive(Clone, Copy)]
pub(crate) struct Threshold<'a> {
    pub(crate) log: &'a Log,
    pub(crate) faults: &'a Faults<'a>,
    pub(crate) entry: &'a Json,
    pub(crate) subject: &'a str,
    pub(crate) key: &'a str,
    pub(crate) is_lenient: bool,
}

/// What a limit sees of one client.
struct Traffic {
    requests: Vec<Request>,
    excepted: Periods,
    /// That, and the time in which its machine is off.
    excluded: Periods,
}

impl Threshold<'_> {
    /// The lowest number that violates it.
    pub(crate) fn threshold(&self) -> f64 {
        number(&self.entry[self.subject][self.key]).unwrap_or(1.0)
    }

    /// The seconds that this reading gives to the cluster, or takes from it.
    fn favor(&self) -> f64 {
        self.log.clock.slack() * if self.is_lenient { 1.0 } else { -1.0 }
    }

    fn opposite(&self) -> Self {
        Self {
            is_lenient: !self.is_lenient,
            ..*self
        }
    }

    fn window(&self) -> Period {
        self.log.measured().widened(-self.favor())
    }

    pub(crate) fn is_about_outages(&self) -> bool {
        self.key == "outage-below"
    }

    fn is_about_outages_of(&self, subject: &str) -> bool {
        self.is_about_outages() && self.subject == subject
    }

    /// None if this judge does not know the limit's clients.
    pub(crate) fn measure(&self) -> Option<Measurement> {
        if self.key == "none-crashed" {
            return self.crashes();
        }
        let mut clients = self
            .log
            .threshold_clients(self.subject, &self.entry[self.subject])?;
        for client in clients.iter_mut().filter(|_| self.key == "staleness-below") {
            client.name = serde_json::json!({ "reader": client.name["client"] });
        }
        let is_statistic = matches!(self.key, "error-rate-below" | "latency-p99-below");
        let mut value: f64 = 0.0;
        let mut evidence = Evidence::Complete;
        let mut has_requests = false;
        let mut has_new_reads = false;
        let first_write = self
            .opposite()
            .acknowledged()
            .first()
            .map_or(FOREVER, |it| it.1.end);
        for client in &clients {
            let traffic = self.traffic(client)?;
            // The lenient reading has the fewest requests that do harm, and the most that help.
            let harming = self.counted(&traffic);
            let helpful = self.opposite().traffic(client)?;
            let helping = self.opposite().counted(&helpful);
            has_requests |= !helping.is_empty();
            evidence = evidence.max(self.evidence(client, &traffic, &helpful.requests, &clients));
            if is_statistic && helping.len() < MIN_REQUESTS {
                // No more will come from a client that is left out to the end.
                let is_over = traffic.excluded.contain(FOREVER / 2.0);
                evidence = evidence.max(if is_over {
                    Evidence::Missing
                } else {
                    Evidence::Pending
                });
            }
            let own = match self.key {
                _ if is_statistic && harming.len() < MIN_REQUESTS => Some(0.0),
                "error-rate-below" => Some(error_rate(&harming, &helping)),
                "latency-p99-below" => Some(p99(
                    self.latencies(&harming),
                    self.latencies(&helping).len(),
                )),
                "outage-below" if self.subject == "watch" => {
                    Some(self.longest(&self.gaps(&traffic)?, &traffic.excluded))
                }
                "outage-below" => {
                    let outages = self.outages(&traffic.requests, &self.bridges(client)?);
                    let longest = self.longest(&outages, &self.subtracted(&traffic, &clients));
                    let is_too_short = self.is_lenient && longest < MIN_OUTAGE + self.favor();
                    Some(if is_too_short { 0.0 } else { longest })
                }
                "staleness-below" => {
                    has_new_reads |= helping
                        .iter()
                        .any(|it| it.ok && it.time.start + self.favor() >= first_write);
                    if !self.is_lenient && self.is_still_behind(client) {
                        evidence = evidence.max(Evidence::Pending);
                    }
                    Some(self.staleness(client, &traffic))
                }
                "one-primary" => self.split_brains(&clients),
                _ => self.wrong_writes(),
            };
            match own {
                Some(own) => value = value.max(own),
                None => evidence = Evidence::Missing,
            }
        }
        let running = clients.iter().filter(|it| {
            let requests = self.log.requests(&it.name);
            self.is_lenient
                || !self.faults.off(it).contain(FOREVER / 2.0)
                    && requests
                        .iter()
                        .any(|it| it.time.start > self.log.steps_ended())
        });
        if self.key == "one-primary" && running.count() < 2 {
            evidence = Evidence::Missing;
        }
        if self.is_about_outages() && !has_requests
            || self.key == "staleness-below" && !has_new_reads
        {
            evidence = Evidence::Missing;
        }
        if self.subject == "watch" && !self.is_lenient && !self.watch_has_caught_up() {
            evidence = Evidence::Missing;
        }
        Some(Measurement { value, evidence })
    }

    fn traffic(&self, client: &Client) -> Option<Traffic> {
        let off = self.faults.off(client).widened(self.favor());
        let excepted = self
            .faults
            .excepted(&self.entry["except"], client)?
            .widened(self.favor());
        let blind = self.log.stalls().widened(self.favor()).and(&off);
        let mut requests = self.log.requests(&client.name).to_vec();
        requests.retain(|it| it.ok || !blind.touch(it.time));
        for success in requests.iter_mut().filter(|it| blind.touch(it.time)) {
            success.time.start = success.time.end;
        }
        let excluded = excepted.and(&off);
        Some(Traffic {
            requests,
            excepted,
            excluded,
        })
    }

    /// A slow write also counts for each quarter of a second in which the next one had to wait.
    fn latencies(&self, requests: &[Request]) -> Vec<f64> {
        let each = requests
            .iter()
            .map(|it| it.time.seconds())
            .flat_map(|seconds| {
                let count = if self.subject == "writes" {
                    (4.0 * seconds) as u32
                } else {
                    1
                };
                (0..count.max(1)).map(move |index| seconds - f64::from(index) / 4.0)
            });
        each.collect()
    }

    /// The requests that are not left out.
    fn counted(&self, traffic: &Traffic) -> Vec<Request> {
        let window = self.window();
        let mut requests = traffic.requests.clone();
        requests.retain(|it| it.ok || self.key != "latency-p99-below");
        if self.is_lenient {
            requests.retain(|it| {
                window.contains(it.time.start)
                    && window.contains(it.time.end)
                    && !traffic.excluded.touch(it.time)
            });
        } else {
            // Of a success during a stall, only the answer counts.
            let stalls = self.log.stalls().widened(-self.favor());
            requests.retain(|it| {
                let start = if it.ok && stalls.touch(it.time) {
                    it.time.end
                } else {
                    it.time.start
                };
                window.touches(it.time) && !traffic.excepted.touch(Period::new(start, it.time.end))
            });
        }
        requests
    }

    /// When all of these clients were off.
    fn all_off(&self, all: &[Client]) -> Periods {
        let any_on = all.iter().flat_map(|it| self.faults.off(it).gaps().0);
        Periods::from_iter(any_on).gaps()
    }

    /// The time that is subtracted from an outage. A pause goes on while all clients are off.
    fn subtracted(&self, traffic: &Traffic, all: &[Client]) -> Periods {
        let mut counted = traffic.excluded.gaps();
        if self.is_about_outages_of("writes") && !self.is_lenient {
            counted = counted.and(&self.all_off(all));
        }
        counted.gaps().and(&traffic.excepted)
    }

    fn longest(&self, periods: &[Period], excluded: &Periods) -> f64 {
        let window = self.window();
        periods
            .iter()
            .map(|it| excluded.subtract_from(it.within(window)))
            .fold(0.0, f64::max)
    }

    /// An outage ends if its client sends nothing for longer than this.
    fn longest_break(&self) -> f64 {
        let is_troubled = !self.log.all("unsent").is_empty() || !self.log.all("stall").is_empty();
        if self.is_lenient && is_troubled {
            0.49
        } else {
            2.0 - self.favor()
        }
    }

    /// The times in which a client may send nothing without ending its outage.
    fn bridges(&self, client: &Client) -> Option<Periods> {
        let traffic = self.opposite().traffic(client)?;
        // While all clients of an application are off, that time is not left out.
        let may_all_be_off = self.is_lenient && self.is_about_outages_of("writes");
        Some(if may_all_be_off {
            traffic.excepted
        } else {
            traffic.excluded
        })
    }

    fn outages(&self, requests: &[Request], bridges: &Periods) -> Vec<Period> {
        let window = self.window();
        let mut known = requests.to_vec();
        known.retain(|it| !self.is_lenient || it.time.end <= window.end);
        let mut outages = Vec::new();
        let mut last_success = -FOREVER;
        let mut rest = known.as_slice();
        for stretch in known.split_inclusive(|it| it.ok) {
            let between = Period::new(last_success, stretch[stretch.len() - 1].time.end);
            if between.seconds() >= MIN_OUTAGE + self.favor() {
                let waiting = rest.iter().filter(|it| {
                    !self.is_lenient || it.time.start > last_success.max(window.start)
                });
                let mut waiting: Periods = waiting.map(|it| it.time.within(between)).collect();
                waiting.0.dedup_by(|later, earlier| {
                    let hole = Period::new(earlier.end, later.start);
                    let goes_on = bridges.subtract_from(hole) <= self.longest_break();
                    if goes_on {
                        earlier.end = later.end;
                    }
                    goes_on
                });
                outages.extend(waiting.0);
            }
            last_success = between.end;
            rest = &rest[stretch.len()..];
        }
        outages.retain(|it| {
            !self.is_lenient || it.within(window).seconds() >= MIN_OUTAGE + self.favor()
        });
        outages
    }

    /// When the watch was cut or late, or the API neither answered nor acknowledged a write.
    fn gaps(&self, writer: &Traffic) -> Option<Vec<Period>> {
        let reader = Client {
            name: api(),
            machine: None,
        };
        let mut requests = self.traffic(&reader)?.requests;
        requests.extend(&writer.requests);
        requests.sort_by(|a, b| a.time.end.total_cmp(&b.time.end));
        let mut gaps = self.outages(&requests, &Periods::from_iter([]));
        let events = self.log.all("stream");
        for (index, event) in events.iter().enumerate() {
            let end = match text(&event["state"]) {
                "delivering" => at(event),
                _ => events.get(index + 1).map_or(FOREVER, at),
            };
            if !self.is_lenient || at(event) <= self.window().end {
                gaps.push(Period::new(at(event) - float(&event["gap"]), end));
            }
        }
        let stalls = self.log.stalls();
        gaps.retain(|it| !self.is_lenient || !stalls.touch(*it));
        Some(Periods::from_iter(gaps.iter().map(|it| it.widened(-self.favor()))).0)
    }

    fn watch_has_caught_up(&self) -> bool {
        let events = self.log.all("stream");
        let before_end = events.iter().rfind(|it| at(it) < self.log.measured().end);
        let last = self.log.last("stream");
        before_end.is_some_and(|it| it["state"] == "delivering")
            && last["state"] == "delivering"
            && at(last) >= self.log.steps_ended()
    }

    fn staleness(&self, reader: &Client, traffic: &Traffic) -> f64 {
        let window = self.window();
        let reads = self.log.all("stale-read").iter().filter(|it| {
            let time = Period::new(float(&it["began"]), at(it));
            it["reader"] == reader.name
                && window.contains(time.start)
                && window.contains(time.end)
                && !traffic.excluded.touch(time)
        });
        reads
            .map(|it| float(&it["began"]) - float(&it["acknowledged"]))
            .fold(0.0, f64::max)
    }

    fn is_still_behind(&self, reader: &Client) -> bool {
        let requests = self.log.requests(&reader.name);
        let answered = requests.iter().filter(|it| it.ok).map(|it| it.time.end);
        let answered = answered.fold(0.0, f64::max).min(self.log.measured().end);
        self.log.all("stale-read").iter().any(|it| {
            it["reader"] == reader.name
                && at(it) >= answered - 1.0
                && float(&it["acknowledged"]) <= self.log.steps_ended()
        })
    }

    /// The primary and the time of each acknowledged write to the application, in the order of their ends.
    fn acknowledged(&self) -> Vec<(&Json, Period)> {
        let window = self.window();
        let writes =
            self.log.all("client-write").iter().filter(|it| {
                it["of"] == self.entry["writes"]["of"] && it["outcome"] == "acknowledged"
            });
        let writes = writes.map(|it| {
            (
                &it["server"],
                Period::new(at(it) - float(&it["latency-ms"]) / 1e3, at(it)),
            )
        });
        writes
            .filter(|(_, it)| window.contains(it.start) && window.contains(it.end))
            .collect()
    }

    /// Looks for a write of one primary between two of another. The lenient reading needs all three within
    /// two seconds, and counts one split at most. None if a primary is unknown.
    fn split_brains(&self, clients: &[Client]) -> Option<f64> {
        let mut writes = self.acknowledged();
        let blind = clients
            .iter()
            .fold(self.log.stalls(), |all, it| all.and(&self.faults.off(it)))
            .widened(self.favor());
        writes.retain(|(_, it)| !self.is_lenient || !blind.touch(*it));
        let mut count = 0.0;
        for (index, (primary, time)) in writes.iter().enumerate() {
            primary.as_str()?;
            let is_near =
                |it: &&(&Json, Period)| !self.is_lenient || (it.1.end - time.end).abs() < 1.0;
            let before =
                writes[..index].iter().rev().take_while(is_near).find(|it| {
                    it.0 != *primary && (!self.is_lenient || it.1.end + 1e-3 < time.start)
                });
            let mut later = writes[index..].iter().take_while(is_near);
            if before.is_some_and(|before| {
                later.any(|it| {
                    it.0 == before.0 && (!self.is_lenient || it.1.start > time.end + 1e-3)
                })
            }) {
                count = if self.is_lenient { 1.0 } else { count + 1.0 };
            }
        }
        Some(count)
    }

    /// None if nobody has read the writes back after the last step.
    fn wrong_writes(&self) -> Option<f64> {
        let judged = at(self.log.last("evaluated"));
        if self.subject == "watch" {
            let event = self.log.all("stream").iter().rfind(|it| at(it) <= judged)?;
            return event[self.key.strip_prefix("none-")?].as_f64();
        }
        let end = Period::new(self.log.steps_ended(), judged);
        let mut audits = self.log.all("writes-audit").iter();
        let audit =
            audits.rfind(|it| it["of"] == self.entry["writes"]["of"] && end.contains(at(it)))?;
        match self.key {
            // A write may be wrong in more than one way.
            "none-lost" if self.is_lenient && audit["lost"] != 0 => audit["lost"].as_f64(),
            "none-lost" if self.is_lenient => {
                Some(float(&audit["out-of-order"]).max(float(&audit["leftover"])))
            }
            "none-lost" => Some(
                float(&audit["lost"]) + float(&audit["out-of-order"]) + float(&audit["leftover"]),
            ),
            "none-repeated" => audit["repeated"].as_f64(),
            _ => audit["rejected-present"].as_f64(),
        }
    }

    fn crashes(&self) -> Option<Measurement> {
        // Kubernetes gives these times in whole seconds, by the clock of the node.
        let favor = self.favor()
            * if self.log.clock == Clock::Real {
                3.0
            } else {
                1.0
            };
        let window = self.log.measured().widened(-favor);
        let namespace = &self.entry["containers"]["namespace"];
        let is_selected = |event: &&Json| {
            let own = text(&event["pod"])
                .split_once('/')
                .map_or("default", |(own, _)| own);
            namespace.is_null() || namespace == own
        };
        let has_pods =
            namespace.is_null() || self.log.all("pod").iter().any(|pod| is_selected(&pod));
        let mut value = 0.0;
        for exit in self.log.all("exit").iter().filter(is_selected) {
            let ended = wall_time(exit, "ended").unwrap_or(at(exit));
            let life = Period::new(wall_time(exit, "started").unwrap_or(ended), ended);
            let container = Client {
                name: exit["container"].clone(),
                machine: Some(text(&exit["node"]).to_owned()),
            };
            let off = self
                .faults
                .times(|it| exit["node"] == it.machine && POWER_CUTS.contains(&it.verb));
            let is_excused = if self.is_lenient {
                off.widened(favor.max(1.0)).touch(life) || at(exit) > window.end
            } else {
                off.0
                    .iter()
                    .any(|it| life.widened(favor).contains(it.start))
            };
            let excepted = self.faults.excepted(&self.entry["except"], &container)?;
            if window.contains(ended)
                && !is_excused
                && !excepted
                    .widened(if self.is_lenient {
                        favor.max(1.0)
                    } else {
                        favor
                    })
                    .contain(ended)
            {
                value += 1.0;
            }
        }
        let evidence = if has_pods
            && self.have_kubelets_reported()
            && (self.is_lenient || !self.may_have_lost_a_report())
        {
            Evidence::Complete
        } else {
            Evidence::Missing
        };
        Some(Measurement { value, evidence })
    }

    /// Whether a pod was deleted by force, or a machine lost power during another fault.
    fn may_have_lost_a_report(&self) -> bool {
        let faults = &self.faults.all;
        let mut power_cuts = faults.iter().filter(|cut| POWER_CUTS.contains(&cut.verb));
        let is_stacked = power_cuts.any(|cut| {
            let mut earlier = faults
                .iter()
                .filter(|fault| fault.time.start < cut.time.start);
            earlier.any(|fault| fault.time.end >= cut.time.start)
        });
        is_stacked
            || !self.log.all("forced-deletion").is_empty()
            || !self.log.all("runtime").is_empty()
    }

    /// The lenient reading is content with any sign of the API, and the strict one needs all nodes.
    fn have_kubelets_reported(&self) -> bool {
        let (ended, leases) = (self.log.steps_ended(), self.log.all("node-lease"));
        if self.is_lenient {
            let watches = self
                .log
                .all("watch")
                .iter()
                .filter(|it| it["connected"] == true);
            return !self.entry["except"].is_null()
                || watches.chain(leases).any(|it| at(it) >= ended);
        }
        let is_cut = self
            .log
            .all("watch")
            .iter()
            .any(|it| at(it) >= ended && it["connected"] == false);
        let fresh = leases.iter().filter(|it| {
            at(it) < self.log.measured().end && wall_time(it, "renewed") > Some(ended + 4.0)
        });
        !is_cut
            && self
                .log
                .group("nodes")
                .iter()
                .all(|node| fresh.clone().any(|it| it["node"] == *node))
    }

    fn evidence(
        &self,
        client: &Client,
        traffic: &Traffic,
        helpful: &[Request],
        all: &[Client],
    ) -> Evidence {
        let window = self.window();
        let due = if excepts_start_up(self.entry) {
            self.log.measured().end
        } else {
            self.log.measured().start
        };
        let all_clients_succeeded = traffic
            .requests
            .iter()
            .any(|it| it.ok && it.time.end <= due + self.favor().max(0.0));
        let is_ignored = self.is_lenient && traffic.excepted.subtract_from(window) <= 0.0;
        if !all_clients_succeeded && !is_ignored || self.was_silent(client, traffic, all) {
            return Evidence::Missing;
        }
        let end = Period::new(
            self.log.steps_ended() - self.favor(),
            self.log.measured().end + self.favor().max(0.0),
        );
        let sent = if self.is_about_outages() {
            &traffic.requests
        } else {
            helpful
        };
        let mut again = sent.iter().filter(|it| {
            it.time.start >= end.start && it.time.end <= end.end && (self.is_lenient || !it.is_late)
        });
        let is_complete = match (self.is_about_outages(), self.is_lenient) {
            (false, _) => again.next().is_some(),
            (true, true) => again.any(|it| it.ok) || self.is_about_outages_of("watch"),
            (true, false) => again.next_back().is_some_and(|it| it.ok),
        };
        let are_all_off = self.all_off(all).contain(FOREVER / 2.0);
        let is_left_out = match self.key {
            _ if self.is_lenient => traffic.excluded.contain(window.end),
            "outage-below" if self.subject == "writes" && are_all_off => {
                traffic.excepted.contain(FOREVER / 2.0)
            }
            _ => traffic.excluded.contain(FOREVER / 2.0),
        };
        if is_complete || is_left_out {
            Evidence::Complete
        } else {
            Evidence::Pending
        }
    }

    fn was_silent(&self, client: &Client, traffic: &Traffic, all: &[Client]) -> bool {
        let window = self.window();
        if self.is_about_outages_of("writes") {
            for all_off in self.all_off(all).0.iter().filter(|it| it.touches(window)) {
                let unobserved = if self.is_lenient {
                    // A client may still succeed while its machine is going down.
                    let requests = all.iter().flat_map(|it| self.log.requests(&it.name));
                    let successes = requests.filter(|it| it.ok && all_off.contains(it.time.end));
                    Period::new(
                        successes
                            .map(|it| it.time.end)
                            .fold(all_off.start, f64::max),
                        all_off.end,
                    )
                } else {
                    between_successes(traffic, *all_off)
                };
                if traffic.excepted.subtract_from(unobserved.within(window))
                    >= self.threshold().min(MAX_SILENCE) + self.favor()
                {
                    return true;
                }
            }
        }
        let mut sent = self.log.requests(&client.name).to_vec();
        if !self.is_lenient {
            let blind = self.log.stalls().and(&self.faults.off(client));
            sent.retain(|it| it.time.end <= window.end && !blind.touch(it.time));
        }
        let busy: Periods = sent.iter().map(|it| it.time).collect();
        busy.gaps().0.into_iter().any(|gap| {
            let gap = gap.within(window);
            let seconds = traffic.excluded.subtract_from(gap);
            let idle = if self.is_lenient {
                seconds
            } else {
                gap.seconds()
            };
            // A real stall may be recorded after the engine has judged.
            let is_late = self.is_lenient
                && self.log.clock == Clock::Real
                && gap.end >= window.end
                && gap.start >= self.log.steps_ended();
            if is_late || idle <= MIN_OUTAGE + self.favor() {
                return false;
            }
            let mut hidden = vec![between_successes(traffic, gap)];
            if self.is_about_outages_of("watch") && !self.is_lenient {
                hidden.extend(self.gaps(traffic).unwrap_or_default());
            }
            let mut hidden = Periods::from_iter(hidden).0;
            hidden.retain(|it| it.touches(gap));
            let unobserved = self.longest(&hidden, &traffic.excluded);
            seconds >= MAX_SILENCE + self.favor()
                || self.is_about_outages() && unobserved >= self.threshold() + self.favor()
        })
    }
}

/// From the last success before a period to the first one after it.
fn between_successes(traffic: &Traffic, period: Period) -> Period {
    let mut successes = traffic
        .requests
        .iter()
        .filter(|it| it.ok)
        .map(|it| it.time.end);
    let before = successes.clone().rfind(|it| *it <= period.start);
    let after = successes.find(|it| *it >= period.end);
    Period::new(before.unwrap_or(-FOREVER), after.unwrap_or(FOREVER))
}

fn error_rate(harming: &[Request], helping: &[Request]) -> f64 {
    let failed = harming.iter().filter(|it| !it.ok).count();
    let succeeded = helping.iter().filter(|it| it.ok).count();
    100.0 * failed as f64 / (failed + succeeded).max(1) as f64
}

/// The nearest rank passes over the slowest hundredth of `count` requests.
fn p99(mut latencies: Vec<f64>, count: usize) -> f64 {
    latencies.sort_by(|a, b| b.total_cmp(a));
    latencies.get(count / 100).copied().unwrap_or_default()
}
