package lab

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"
)

// These bits record the ways in which a node answered a probe.
const (
	answeredARP       uint8 = 1 << iota // unicast ARP request or neighbor solicitation
	answeredEcho                        // ICMP echo request
	answeredBroadcast                   // broadcast ARP request, as clients send it
)

// An answer is one node's reply to one probe. It proves that the node answered for the address at some moment
// between sent and received.
type answer struct {
	sent, received time.Duration // relative to the start of the prober
	kinds          uint8
}

// An answerStreak is an uninterrupted series of answers from one node. It proves that the node answered
// throughout [firstReceived, lastSent]. That interval is empty for a single answer, which proves only one
// moment.
type answerStreak struct {
	node                    string
	firstReceived, lastSent time.Duration // relative to the start of the prober
	answers                 []answer
}

func (s answerStreak) provesInterval() bool { return s.firstReceived <= s.lastSent }

// groupIntoStreaks groups answers, which must be sorted by send time. Consecutive answers belong to one
// streak if both their send times and their receive times are at most maxGap apart: single answers get lost,
// but no node releases and reacquires an address that quickly. Comparing the receive times keeps a burst from
// a stalled queue separate from the answers before it.
func groupIntoStreaks(node string, answers []answer, maxGap time.Duration) []answerStreak {
	var streaks []answerStreak
	first := 0 // index of the first answer of the current streak
	for i, a := range answers {
		if i == 0 || !a.follows(answers[i-1], maxGap) {
			first = i
			streaks = append(streaks, answerStreak{node: node, firstReceived: a.received})
		}
		current := &streaks[len(streaks)-1]
		current.firstReceived = min(current.firstReceived, a.received)
		current.lastSent = a.sent
		current.answers = answers[first : i+1]
	}
	return streaks
}

func (a answer) follows(previous answer, maxGap time.Duration) bool {
	return a.sent-previous.sent <= maxGap && (a.received-previous.received).Abs() <= maxGap
}

func compareSendTime(a answer, sent time.Duration) int { return cmp.Compare(a.sent, sent) }

// A span is an interval, relative to the start of the prober.
type span struct{ from, to time.Duration }

// provenOverlaps returns the intervals in which two nodes certainly both answered. This is the intersection
// of the proven intervals of their streaks. If there is none, each single answer that lies entirely within
// the other streak's proven interval counts with its round-trip time.
func provenOverlaps(x, y answerStreak) (out []span) {
	if x.provesInterval() && y.provesInterval() {
		if s := (span{max(x.firstReceived, y.firstReceived), min(x.lastSent, y.lastSent)}); s.from < s.to {
			return []span{s}
		}
	}
	within := func(outer, inner answerStreak) {
		for _, a := range inner.answers {
			if outer.provesInterval() && outer.firstReceived <= a.sent && a.received <= outer.lastSent {
				out = append(out, span{a.sent, a.received})
			}
		}
	}
	within(x, y)
	within(y, x)
	return out
}

// An AnswerRun is an interval in which a node answered for an address. It lasts from the arrival of the first
// answer until the last answered probe was sent.
type AnswerRun struct {
	Addr                 netip.Addr
	Node                 string
	From, To             time.Time
	ARP, Echo, Broadcast int // number of answered probes of each kind
}

// An AnswerReport describes which nodes answered for the probed addresses between From and To.
type AnswerReport struct {
	From, To     time.Time
	TotalOverlap time.Duration  // time in which several nodes answered for one address, violating S1
	Overlaps     []Overlap      // the individual overlaps, for each pair of nodes
	Runs         []AnswerRun    // sorted by address, then by time
	LongestGap   time.Duration  // longest unusual gap between probes; shorter overlaps may be missed
	Answers      map[string]int // number of answered probes, by node
}

// answerLog holds the answers for each node and address, sorted by send time.
type answerLog map[nodeAddr][]answer

// add records an answer to the probe that was sent at the given time. If a probe gets several answers, their
// kinds are combined and the first receive time is kept.
func (as answerLog) add(k nodeAddr, sent, received time.Duration, kind uint8) {
	list := as[k]
	i, found := slices.BinarySearchFunc(list, sent, compareSendTime)
	if found {
		list[i].kinds |= kind
		return
	}
	if len(list) >= maxAnswers { // Drop the older half.
		list = slices.Delete(list, 0, len(list)/2)
		i = max(0, i-maxAnswers/2)
	}
	as[k] = slices.Insert(list, i, answer{sent: sent, received: received, kinds: kind})
}

// maxAnswers limits the answers kept for each node and address. It covers one hour at the default probe
// interval.
const maxAnswers = 900_000

// report summarizes the answers to probes sent at or after since. Both since and now are relative to base.
func (as answerLog) report(addrs []netip.Addr, base time.Time, since, now, maxGap time.Duration) AnswerReport {
	r := AnswerReport{From: base.Add(since), To: base.Add(now), Answers: map[string]int{}}
	for _, addr := range addrs {
		var streaks []answerStreak
		for key, list := range as {
			if key.addr != addr {
				continue
			}
			first, _ := slices.BinarySearchFunc(list, since, compareSendTime)
			streaks = append(streaks, groupIntoStreaks(key.node, list[first:], maxGap)...)
			r.Answers[key.node] += len(list) - first
		}
		slices.SortFunc(streaks, func(x, y answerStreak) int {
			return cmp.Or(cmp.Compare(x.firstReceived, y.firstReceived), cmp.Compare(x.node, y.node))
		})
		for _, streak := range streaks {
			r.Runs = append(r.Runs, streak.toAnswerRun(addr, base))
		}
		r.addOverlaps(addr, streaks, base)
	}
	return r
}

// addOverlaps adds the overlaps between the streaks of different nodes for one address.
func (r *AnswerReport) addOverlaps(addr netip.Addr, streaks []answerStreak, base time.Time) {
	var spans []span
	for i, x := range streaks {
		for _, y := range streaks[i+1:] {
			if x.node == y.node {
				continue
			}
			for _, s := range provenOverlaps(x, y) {
				spans = append(spans, s)
				nodes := []string{x.node, y.node}
				slices.Sort(nodes)
				r.Overlaps = append(r.Overlaps, Overlap{Addr: addr, From: base.Add(s.from), To: base.Add(s.to), Nodes: nodes})
			}
		}
	}
	r.TotalOverlap += unionLength(spans)
}

func (s answerStreak) toAnswerRun(addr netip.Addr, base time.Time) AnswerRun {
	run := AnswerRun{
		Addr: addr,
		Node: s.node,
		From: base.Add(s.firstReceived),
		To:   base.Add(max(s.lastSent, s.firstReceived)),
	}
	for _, a := range s.answers {
		if a.kinds&answeredARP != 0 {
			run.ARP++
		}
		if a.kinds&answeredEcho != 0 {
			run.Echo++
		}
		if a.kinds&answeredBroadcast != 0 {
			run.Broadcast++
		}
	}
	return run
}

// unionLength returns the total time covered by spans that may overlap. It sorts list in place.
func unionLength(list []span) (total time.Duration) {
	slices.SortFunc(list, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	end := time.Duration(math.MinInt64)
	for _, s := range list {
		if s.to > end {
			total += s.to - max(s.from, end)
			end = s.to
		}
	}
	return total
}
