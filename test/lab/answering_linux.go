package lab

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// Kinds of answers to a probe.
const (
	answeredARP       uint8 = 1 << iota // the node answers for the address: ARP, or neighbour discovery
	answeredEcho                        // packets to the address reach the node, and its answers come out
	answeredBroadcast                   // it answers a broadcast request, as clients send them
)

// answer is one probe that one node answered: at some moment between sent and got it answered for the address.
type answer struct {
	sent, received time.Duration // since the prober's start; of the first answer to this probe
	kinds          uint8
}

// answerStreak is a time in which a node answered. What is known for sure is [got, sent]: it answered before got and again
// after sent. A run of one answer has sent before got and proves a moment only.
type answerStreak struct {
	node                    string
	firstReceived, lastSent time.Duration // smallest got and greatest sent of its answers
	answers                 []answer
}

func (r answerStreak) provesInterval() bool { return r.firstReceived <= r.lastSent }

// groupIntoStreaks joins answers, in order of sent, to runs. A node that answers two probes no more than bridge apart, both in
// sending and in answering, answered in between: nobody gives an address away and gets it back that fast, but single
// answers get lost. Answers that come in one go after a queue was held up are thus not joined with those from before.
func groupIntoStreaks(node string, answers []answer, maxGap time.Duration) (out []answerStreak) {
	for i, a := range answers {
		if i > 0 {
			last, before := &out[len(out)-1], answers[i-1]
			if a.sent-before.sent <= maxGap && (a.received-before.received).Abs() <= maxGap {
				last.firstReceived, last.lastSent, last.answers = min(last.firstReceived, a.received), a.sent, answers[i-len(last.answers):i+1]
				continue
			}
		}
		out = append(out, answerStreak{node: node, firstReceived: a.received, lastSent: a.sent, answers: answers[i : i+1]})
	}
	return out
}

// span is a time since the prober's start.
type span struct{ from, to time.Duration }

// provenOverlaps returns the times in which two nodes certainly answered. Either their sure times have a common part, or single
// answers of one fall wholly into the sure time of the other: these count from being sent to being answered.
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

// AnswerRun is a time in which a node answered for an address, from the first answer to the sending of the last
// answered probe.
type AnswerRun struct {
	Addr                 netip.Addr
	Node                 string
	From, To             time.Time
	ARP, Echo, Broadcast int // probes answered: for the address, by packets, and broadcast ones
}

// AnswerReport says who answered for the probed addresses since an instant.
type AnswerReport struct {
	From, To     time.Time
	TotalOverlap time.Duration  // total time in which two or more nodes certainly answered for one address: guarantee S1
	Overlaps     []Overlap      // its parts, by pair of nodes
	Runs         []AnswerRun    // by address, then by time
	LongestGap   time.Duration  // longest time between two probes; an overlap shorter than that may be missed
	Answers      map[string]int // probes answered, by node
}

// answerLog are all answers, by address and node.
type answerLog map[nodeAddr][]answer

// add notes an answer of a kind to the probe sent at that time; of several answers to one probe the first counts.
func (as answerLog) add(k nodeAddr, sent, received time.Duration, kind uint8) {
	list := as[k]
	i, found := slices.BinarySearchFunc(list, sent, func(a answer, t time.Duration) int { return cmp.Compare(a.sent, t) })
	if found {
		list[i].kinds |= kind
		return
	}
	if len(list) >= maxAnswers { // the older half is forgotten
		list = slices.Delete(list, 0, len(list)/2)
		i = max(0, i-maxAnswers/2)
	}
	as[k] = slices.Insert(list, i, answer{sent, received, kind})
}

// maxAnswers bounds the memory of a prober: an hour at 4 ms, by node and address.
const maxAnswers = 900_000

// report folds what was answered to probes sent from since on.
func (as answerLog) report(addrs []netip.Addr, base time.Time, since, now, maxGap time.Duration) AnswerReport {
	at := func(d time.Duration) time.Time { return base.Add(d) }
	r := AnswerReport{From: at(since), To: at(now), Answers: map[string]int{}}
	for _, a := range addrs {
		var streaks []answerStreak
		for k, list := range as {
			if k.addr != a {
				continue
			}
			i, _ := slices.BinarySearchFunc(list, since, func(a answer, t time.Duration) int { return cmp.Compare(a.sent, t) })
			streaks = append(streaks, groupIntoStreaks(k.node, list[i:], maxGap)...)
			r.Answers[k.node] += len(list) - i
		}
		slices.SortFunc(streaks, func(x, y answerStreak) int {
			return cmp.Or(cmp.Compare(x.firstReceived, y.firstReceived), cmp.Compare(x.node, y.node))
		})
		var overlaps []span
		for i, x := range streaks {
			r.Runs = append(r.Runs, x.toAnswerRun(a, at))
			for _, y := range streaks[i+1:] {
				if x.node == y.node {
					continue
				}
				for _, s := range provenOverlaps(x, y) {
					overlaps = append(overlaps, s)
					nodes := []string{x.node, y.node}
					slices.Sort(nodes)
					r.Overlaps = append(r.Overlaps, Overlap{Addr: a, From: at(s.from), To: at(s.to), Nodes: nodes})
				}
			}
		}
		r.TotalOverlap += unionLength(overlaps)
	}
	return r
}

func (x answerStreak) toAnswerRun(addr netip.Addr, at func(time.Duration) time.Time) AnswerRun {
	out := AnswerRun{Addr: addr, Node: x.node, From: at(x.firstReceived), To: at(max(x.lastSent, x.firstReceived))}
	for _, a := range x.answers {
		for kind, n := range map[uint8]*int{answeredARP: &out.ARP, answeredEcho: &out.Echo, answeredBroadcast: &out.Broadcast} {
			if a.kinds&kind != 0 {
				*n++
			}
		}
	}
	return out
}

// unionLength is the total length of spans that may overlap each other.
func unionLength(list []span) (total time.Duration) {
	slices.SortFunc(list, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	end := time.Duration(-1 << 62)
	for _, s := range list {
		if s.to > end {
			total += s.to - max(s.from, end)
			end = s.to
		}
	}
	return total
}
