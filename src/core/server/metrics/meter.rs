//! Counts requests by path and client for `zkctl top`, and reads by namespace. Each thread that answers requests has a meter.
//! While neither is wanted, a request only tests `is_on`.
//!
//! For `top` the meter keeps samples, which the runtime takes about once a second and adds up in another thread.

use super::namespaces::NamespaceReads;
use crate::pipeline::ReadRequest;
use crate::tree::Gap;
use zkctl_proto::ids::ConnId;
use zkctl_proto::time::Millis;
use zkctl_proto::top::{ClientName, Counts};
use zkctl_proto::wire::keeper::plain_operations;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{REPLY_HEADER_LEN, Stat};
use zkctl_proto::wire::request::{CreateRequest, MultiOp, path_of};

/// The stride is chosen for between this many samples a second and twice as many.
const SAMPLES_PER_S: u64 = 500;
/// The stride is chosen by the load of at least this many milliseconds.
const PERIOD_MS: u64 = 500;
/// It doubles after this many samples in one period. So memory is bounded even if the samples are never taken.
const BURST_SAMPLES: usize = 2048;
/// A request or event with this many bytes for each step of the stride is always counted: a few of them can be most bytes.
const LARGE_BYTES: usize = 4096;
/// Longer paths are cut.
const PATH_BYTES_MAX: usize = 256;
/// The paths of this many operations of a multi are counted.
const MULTI_PATHS_MAX: usize = 16;
/// The names of this many closed connections are kept until the samples are taken. Further ones are shown without a name.
const CLOSED_MAX: usize = 8192;
/// Length, xid and operation of a request.
const REQUEST_HEAD: usize = 12;
const REPLY_HEAD: usize = 4 + REPLY_HEADER_LEN;

/// Decides which requests of one connection are sampled. Multiples of the golden ratio spread more evenly than random numbers,
/// so a client's count is off by about two strides; unlike every n-th request, they do not lock onto a client's loop.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SampleSequence(u32);

impl SampleSequence {
    #[inline]
    fn next(&mut self, conn: ConnId) -> u32 {
        self.0 = self.0.wrapping_add(0x9e37_79b9);
        self.0.wrapping_add((conn.0 as u32).wrapping_mul(0x6a09_e667))
    }
}

/// A request or watch event that stands for `counts`.
#[derive(Clone, Copy, Debug)]
pub struct LoadSample {
    /// `None` for events that many watchers share.
    pub client: Option<ConnId>,
    /// `None` for an operation in a multi. It counts only for its path; another sample counts the multi.
    pub op: Option<OpCode>,
    pub counts: Counts,
    path_len: usize,
}

/// The samples of one thread.
#[derive(Debug, Default)]
pub struct LoadSamples {
    samples: Vec<LoadSample>,
    /// Their paths, one after the other.
    paths: String,
    /// Connections that were closed meanwhile.
    pub closed: Vec<(ConnId, ClientName)>,
    /// The largest stride with which one was taken.
    pub one_in: u32,
}

impl LoadSamples {
    /// Each sample with its path, which is empty if it has none.
    pub fn iter(&self) -> impl Iterator<Item = (&LoadSample, &str)> {
        let mut rest = self.paths.as_str();
        self.samples.iter().map(move |sample| {
            let path;
            (path, rest) = rest.split_at(sample.path_len);
            (sample, path)
        })
    }
}

#[derive(Debug)]
pub(crate) struct Sampler {
    /// One in this many requests is sampled: those whose draw is at most `draw_max`.
    stride: u32,
    draw_max: u32,
    large_from: usize,
    /// When the period began, its samples, and how many requests and events they stand for.
    since: Millis,
    sampled: usize,
    seen: u64,
    untaken: LoadSamples,
}

impl Sampler {
    fn new(since: Millis) -> Sampler {
        let untaken = LoadSamples::default();
        Sampler { stride: 1, draw_max: u32::MAX, large_from: 0, since, sampled: 0, seen: 0, untaken }
    }

    fn set_stride(&mut self, stride: u64) {
        self.stride = stride.clamp(1, u32::MAX.into()) as u32;
        self.draw_max = u32::MAX / self.stride;
        self.large_from = LARGE_BYTES.saturating_mul(self.stride as usize);
    }

    /// How many requests or events this one stands for; `None` if it is not sampled.
    #[inline]
    fn weight(&self, conn: ConnId, draws: &mut SampleSequence, bytes: usize) -> Option<u64> {
        if bytes >= self.large_from {
            return Some(1);
        }
        (draws.next(conn) <= self.draw_max).then_some(self.stride.into())
    }

    /// Counts a request whose answer has `answer_len` bytes.
    #[inline]
    pub(crate) fn on_request(
        &mut self,
        conn: ConnId,
        draws: &mut SampleSequence,
        op: OpCode,
        body: &[u8],
        answer_len: usize,
    ) {
        let bytes = REQUEST_HEAD + body.len() + answer_len;
        if let Some(weight) = self.weight(conn, draws, bytes) {
            self.keep_request(
                conn,
                op,
                body,
                Counts { requests: weight, bytes: weight * bytes as u64, ..Counts::default() },
            );
        }
    }

    /// Counts a request before it is answered, with the length that its answer has if it succeeds. Of the answers to multis
    /// and logins only the header counts.
    pub(crate) fn on_unanswered(
        &mut self,
        conn: ConnId,
        draws: &mut SampleSequence,
        op: OpCode,
        body: &[u8],
    ) {
        let path =
            || 4 + body.first_chunk().map_or(0, |len| u32::from_be_bytes(*len) as usize).min(body.len());
        let answer = match op {
            OpCode::SetData | OpCode::SetAcl => Stat::LEN,
            OpCode::Create => path(),
            OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => path() + Stat::LEN,
            _ => 0,
        };
        self.on_request(conn, draws, op, body, REPLY_HEAD + answer);
    }

    #[inline]
    pub(crate) fn on_event(&mut self, conn: ConnId, draws: &mut SampleSequence, path: &str, len: usize) {
        if let Some(weight) = self.weight(conn, draws, len) {
            self.keep_events(Some(conn), path, weight, len);
        }
    }

    /// Counts that a request has failed. The request itself is counted apart from this.
    pub(crate) fn on_failure(&mut self, conn: ConnId, draws: &mut SampleSequence, op: OpCode) {
        if let Some(failed) = self.weight(conn, draws, 0) {
            self.keep(Some(conn), Some(op), ("", false), Counts { failed, ..Counts::default() });
        }
    }

    /// Counts an event of `len` bytes that is not copied to its `watchers` one by one.
    pub(crate) fn on_shared_event(&mut self, path: &str, watchers: usize, len: usize) {
        let mut draws = SampleSequence((self.seen as u32).wrapping_mul(0x9e37_79b9));
        self.seen += 1;
        if let Some(weight) = self.weight(ConnId(0), &mut draws, watchers * len).filter(|_| watchers > 0) {
            self.keep_events(None, path, weight * watchers as u64, len);
        }
    }

    pub(crate) fn on_closed(&mut self, conn: ConnId, name: impl FnOnce() -> ClientName) {
        if self.untaken.closed.len() < CLOSED_MAX {
            self.untaken.closed.push((conn, name()));
        }
    }

    #[cold]
    fn keep_events(&mut self, client: Option<ConnId>, path: &str, events: u64, len: usize) {
        let counts = Counts { bytes: events * len as u64, events, ..Counts::default() };
        self.keep(client, Some(OpCode::Notification), (path, false), counts);
    }

    #[cold]
    fn keep_request(&mut self, conn: ConnId, op: OpCode, body: &[u8], counts: Counts) {
        let path = match op {
            OpCode::Create | OpCode::Create2 | OpCode::CreateTtl => {
                CreateRequest::decode(op, body).map_or(("", false), |create| created(&create))
            }
            OpCode::Multi | OpCode::MultiRead => {
                self.keep_operations(conn, body, counts);
                ("", false)
            }
            OpCode::CreateSession => ("", false),
            _ => (path_of(op, body).unwrap_or_default(), false),
        };
        self.keep(Some(conn), Some(op), path, counts);
    }

    /// Counts the paths of a multi. They share its bytes equally.
    fn keep_operations(&mut self, conn: ConnId, body: &[u8], counts: Counts) {
        let operations = plain_operations(body).take(MULTI_PATHS_MAX);
        let paths = operations.map(|operation| match operation {
            MultiOp::Create(_, create) => created(&create),
            MultiOp::Delete(request) | MultiOp::Check(request) => (request.path, false),
            MultiOp::SetData(request) => (request.path, false),
            MultiOp::GetData(request) | MultiOp::GetChildren(request) => (request.path, false),
        });
        let paths: Vec<_> = paths.collect();
        for path in &paths {
            self.keep(Some(conn), None, *path, Counts { bytes: counts.bytes / paths.len() as u64, ..counts });
        }
    }

    fn keep(
        &mut self,
        client: Option<ConnId>,
        op: Option<OpCode>,
        (path, is_sequential): (&str, bool),
        counts: Counts,
    ) {
        let LoadSamples { samples, paths, one_in, .. } = &mut self.untaken;
        let before = paths.len();
        let end = (0..=path.len().min(PATH_BYTES_MAX)).rfind(|at| path.is_char_boundary(*at)).unwrap_or(0);
        paths.push_str(&path[..end]);
        if is_sequential || end < path.len() {
            paths.push('*');
        }
        samples.push(LoadSample { client, op, counts, path_len: paths.len() - before });
        *one_in = self.stride.max(*one_in);
        self.seen += if client.is_some() { counts.requests + counts.events + counts.failed } else { 0 };
        self.sampled += 1;
        if self.sampled.is_multiple_of(BURST_SAMPLES) {
            self.set_stride(2 * u64::from(self.stride));
        }
    }

    fn take(&mut self, now: Millis) -> LoadSamples {
        if now >= self.since + PERIOD_MS {
            self.set_stride(self.seen * 1000 / (now - self.since) / SAMPLES_PER_S);
            (self.since, self.sampled, self.seen) = (now, 0, 0);
        }
        std::mem::take(&mut self.untaken)
    }
}

/// The path of a create, and whether the server appends a number to it.
fn created<'a>(create: &CreateRequest<'a>) -> (&'a str, bool) {
    (create.path, matches!(create.flags, 2 | 3 | 6))
}

#[derive(Debug, Default)]
pub(crate) struct Meter {
    is_on: bool,
    sampler: Option<Sampler>,
    reads: Option<NamespaceReads>,
}

impl Meter {
    pub(crate) fn new(counts_namespaces: bool) -> Meter {
        let reads = counts_namespaces.then(NamespaceReads::default);
        Meter { is_on: counts_namespaces, sampler: None, reads }
    }

    #[inline]
    pub(crate) fn if_on(&mut self) -> Option<&mut Meter> {
        self.is_on.then_some(self)
    }

    #[inline]
    pub(crate) fn sampler(&mut self) -> Option<&mut Sampler> {
        self.sampler.as_mut()
    }

    /// Closed connections whose samples are not taken yet.
    pub(crate) fn closed(&self) -> &[(ConnId, ClientName)] {
        self.sampler.as_ref().map_or(&[], |sampler| &sampler.untaken.closed)
    }

    /// Counts a read. Its answer is in `buffer` from position `from` on, except for its `gaps`.
    #[inline]
    pub(crate) fn on_read(
        &mut self,
        draws: &mut SampleSequence,
        read: &ReadRequest<'_>,
        (buffer, from): (&[u8], usize),
        gaps: &[Gap],
    ) {
        if let Some(sampler) = &mut self.sampler {
            let len = buffer.len() - from + gaps.iter().map(|gap| gap.len).sum::<usize>();
            sampler.on_request(read.conn, draws, read.op, read.body, len);
        }
        if let Some(reads) = &mut self.reads {
            reads.add(read.op, read.body, (buffer, from), gaps);
        }
    }

    /// Takes the samples, and begins or ends sampling.
    pub(crate) fn take_samples(&mut self, now: Millis, goes_on: bool) -> LoadSamples {
        let samples = self.sampler.get_or_insert_with(|| Sampler::new(now)).take(now);
        self.sampler.take_if(|_| !goes_on);
        self.is_on = goes_on || self.reads.is_some();
        samples
    }

    pub(super) fn take_reads(&mut self) -> Option<NamespaceReads> {
        self.reads.as_mut().map(std::mem::take)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::wire::request::WatchedRequest;

    fn get(path: &str) -> Vec<u8> {
        let mut body = Vec::new();
        WatchedRequest { path, watch: false }.encode(&mut body);
        body
    }

    fn requests(samples: &LoadSamples, conn: u64, path: &str) -> u64 {
        let own = samples.iter().filter(|(sample, own)| sample.client == Some(ConnId(conn)) && *own == path);
        own.map(|(sample, _)| sample.counts.requests).sum()
    }

    #[test]
    fn clients_that_loop_over_paths_are_counted_closely_from_few_samples() {
        let (mut sampler, mut draws) = (Sampler::new(Millis(0)), [SampleSequence::default(); 10]);
        let bodies = ["/a", "/b", "/c", "/d"].map(get);
        for period in 1..=2 {
            for n in 0..200_000 {
                let conn = n % 10;
                sampler.on_request(
                    ConnId(conn as u64),
                    &mut draws[conn],
                    OpCode::GetData,
                    &bodies[n / 10 % 4],
                    99,
                );
            }
            let samples = sampler.take(Millis(2000 * period));
            assert!(
                samples.samples.len() < if period == 1 { 15_000 } else { 2000 },
                "{}",
                samples.samples.len()
            );
            for conn in 0..10 {
                let counts = ["/a", "/b", "/c", "/d"].map(|path| requests(&samples, conn, path));
                assert!(counts.iter().all(|n| n.abs_diff(5000) < 1000), "{counts:?}");
                assert!(counts.iter().sum::<u64>().abs_diff(20_000) < 1000, "{counts:?}");
            }
        }
    }

    #[test]
    fn samples_that_are_never_taken_stay_few() {
        let (mut sampler, mut draws) = (Sampler::new(Millis(0)), SampleSequence::default());
        let body = get(&"/é".repeat(1000));
        (0..1_000_000)
            .for_each(|_| sampler.on_request(ConnId(1), &mut draws, OpCode::GetData, &body, 1 << 14));
        assert!(sampler.untaken.samples.len() < 12 * BURST_SAMPLES);
        assert!(
            sampler.untaken.iter().all(|(_, path)| path.len() <= PATH_BYTES_MAX + 1 && path.ends_with('*'))
        );
    }

    #[test]
    fn one_large_answer_among_many_small_ones_is_counted_once() {
        let (mut sampler, mut draws) = (Sampler::new(Millis(0)), SampleSequence::default());
        sampler.set_stride(100);
        sampler.on_request(ConnId(1), &mut draws, OpCode::GetData, &get("/large"), 1 << 20);
        assert_eq!(requests(&sampler.untaken, 1, "/large"), 1);
    }

    #[test]
    fn a_meter_is_on_only_while_its_samples_are_wanted() {
        let mut meter = Meter::new(false);
        assert!(meter.if_on().is_none());
        meter.take_samples(Millis(0), true);
        assert!(meter.if_on().is_some() && meter.sampler().is_some());
        meter.take_samples(Millis(1), false);
        assert!(meter.if_on().is_none() && meter.sampler().is_none());
    }
}
