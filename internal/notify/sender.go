package notify

import (
	"context"
	"errors"
	"slices"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

const (
	proposeTimeout = 5 * time.Second
	stuckLook      = 5 * time.Second // between two rounds of a leader without an event
	idle           = time.Minute     // between two rounds without an event; a safety net, and for examine

	// batch bounds the messages that the crash of a leader repeats: after so many the position is replicated.
	batch = 20

	// settleMost is how long messages wait until their groups are not between two states any more. So they can say
	// whether clients are served.
	settleMost = 10 * time.Second
	// settleLeast is that for an old event. If each new leader waited anew, a cluster that flaps would tell nothing.
	settleLeast = 2 * time.Second
	settleLook  = 100 * time.Millisecond
)

// sender tells one receiver. Only its loop uses the fields below wake.
type sender struct {
	Receiver
	post   *Post
	cancel context.CancelFunc
	troubles
	wake chan struct{}

	role     role      // of this node, as in the last round
	at       uint64    // newest event that the receiver has taken, or need not be told, as this leader knows
	refused  int       // messages that it has refused, without having been told so yet
	examined time.Time // when examine looked last
	lone     lone
}

// role is what this node is to the cluster.
type role struct{ leads, led bool }

// loop looks anew after each event. An event only wakes it.
func (s *sender) loop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed, elected := s.post.state.Changed(), s.post.election.LeadershipChanged()
		timer.Reset(s.turn(ctx))
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-elected:
		case <-s.wake:
		case <-timer.C:
		}
	}
}

// turn tells what is due, and returns how long to wait without an event.
func (s *sender) turn(ctx context.Context) time.Duration {
	now := role{leads: s.post.Leads(), led: s.post.election.Leader() != "" && !s.post.election.IsCommitStalled()}
	if now != s.role { // what did not succeed for the former one may succeed now
		s.forget()
		s.role = now
		if !now.leads {
			s.at, s.refused = 0, 0 // the state has what the next leader needs
		}
	}
	s.examine()
	if left := s.pause(s.post.Clock()); left > 0 {
		return left
	}
	wait := idle
	if now.leads {
		wait = stuckLook
	}
	if s.wants(Majority, "") {
		wait = min(wait, s.alone(ctx, now.led))
	}
	if now.leads && s.pause(s.post.Clock()) == 0 && s.deliver(ctx) {
		wait = 0
	}
	//safeguard:leader-unheard
	if !now.leads && s.post.election.Leader() == s.post.Node { // no event says when it knows every earlier decision
		wait = min(wait, settleLook)
	}
	if left := s.pause(s.post.Clock()); left > 0 {
		wait = left
	}
	return wait
}

// alone tells that this node knows no leader, or knows one again. It returns when it may be due.
func (s *sender) alone(ctx context.Context, led bool) time.Duration {
	now := s.post.Clock()
	due, wait := s.lone.look(led, now, s.Leaderless)
	if !due {
		return wait
	}
	lasted, end := now.Sub(s.lone.since), now
	if led { // the groups come back now
		end = now.Add(settleMost)
	}
	cluster := s.settled(ctx, "", end)
	if cluster.Removed && !led { // the others go on without it, or tell it themselves
		return s.Leaderless
	}
	if s.try(ctx, alone(s.post.Cluster, s.post.Node, lasted, led, cluster, time.Now())) {
		s.lone.done(led)
	}
	return wait
}

// deliver tells the receiver what it lacks, and notes how far it is: once for all of it. It reports whether more is due
// at once.
func (s *sender) deliver(ctx context.Context) (more bool) {
	st := s.post.state.State()
	known, ok := st.Receivers[s.Name]
	if !ok {
		return false // its configuration is not in force yet, or not any more
	}
	s.at = max(s.at, known)
	q := s.pending(st, s.at)
	told := 0
	if q.left+s.refused > 0 {
		if !s.try(ctx, omitted(st, q, s.refused)) {
			return false
		}
		s.at, s.refused, told = max(s.at, q.upTo), 0, 1
	}
	begin, wall := s.post.Clock(), time.Now()
	for ; len(q.waiting) > 0 && told < batch && s.refused == 0; told++ {
		i := q.waiting[0]
		left := st.Events[i].Time.Add(settleMost).Sub(wall) // a wrong clock changes it within these bounds only
		now := s.settled(ctx, st.Events[i].Group, begin.Add(min(max(left, settleLeast), settleMost)))
		if st.Events[i].Kind == string(cluster.CmdGroupFailed) {
			now = s.proven(ctx, st.Events[i].Group, now)
		}
		m := compose(st, i, now)
		if !s.post.Leads() || !s.try(ctx, m) {
			break
		}
		s.at, q.waiting = st.Events[i].Seq, q.waiting[1:]
	}
	if len(q.waiting) == 0 {
		s.at = q.end
	}
	// Without news for this receiver its position is only noted before the history forgets it.
	//safeguard:told-not-noted
	if s.at > known && (told > 0 || s.at-known >= cluster.MaxEvents/2) {
		if err := s.post.propose(ctx, s.Name, s.at); s.post.Leads() { // else the next leader tells it again
			s.post.warn("noting what a receiver was told", s.Name, err)
		}
	}
	return told > 0 && len(q.waiting)+s.refused > 0
}

// settled waits until the groups of a message are not between two states, or the history says that this lasts. It
// returns the cluster as it is then.
func (s *sender) settled(ctx context.Context, group string, end time.Time) Now {
	for {
		now := s.post.Now(ctx)
		if now.settled(group, s.post.state.State().OpenIncidents()) || !s.post.Clock().Before(end) ||
			!clock.Sleep(ctx, settleLook) {
			return now
		}
	}
}

// proven waits while a group that had failed is served, until the history says that this has lasted. Its message wakes
// nobody then. A service that dies a second after each start must not pass for that: its trouble is told only once.
// If an administrator moves it meanwhile, the message is about the moment before that.
func (s *sender) proven(ctx context.Context, group string, now Now) Now {
	for before, end := now, s.post.Clock().Add(2*cluster.SteadyAfter); ; before, now = now, s.post.Now(ctx) {
		st, whole := s.post.state.State(), slices.ContainsFunc(now.about(group), Group.whole)
		if rule := st.Groups[group].Why.Rule; !whole && (rule == cluster.RuleMove || rule == cluster.RuleDrain) {
			return before
		}
		if _, lasts := st.OpenIncidents()[group]; !lasts || !whole || !s.post.Clock().Before(end) || !clock.Sleep(ctx, settleLook) {
			return now
		}
	}
}

// try sends one message, and reports whether nothing of it is left to do.
func (s *sender) try(ctx context.Context, m Message) bool {
	m.By = s.post.Node
	answer, err := s.send(ctx, m)
	//safeguard:leader-mute
	if err != nil && !errors.As(err, &refused{}) && s.role.leads && s.post.Relay != nil {
		if said, sent := s.post.Relay(ctx, Errand{s.Name, m}, s.Timeout); sent {
			s.post.warn("another node has told a receiver that this one does not reach", s.Name, err)
			answer, err = said, nil
		}
	}
	if ctx.Err() != nil {
		return false
	}
	gone := s.note(err, s.role.leads, s.post.Clock())
	s.post.News()
	switch {
	case err == nil:
		s.post.Log.Info("notified", "receiver", s.Name, "event", m.Event, "title", m.Title, "answer", answer)
	case gone:
		s.refused++
		s.post.warn("a receiver refuses a message, and is not told it", s.Name, err)
	default:
		s.post.warn("a receiver does not take a message", s.Name, err)
	}
	return err == nil || gone
}

// examine looks now and then whether this node could tell the receiver anything, before it has to.
func (s *sender) examine() {
	now := s.post.Clock()
	if !s.examined.IsZero() && now.Sub(s.examined) < idle {
		return
	}
	s.examined = now
	if s.post.Witness && !s.wants(Majority, "") {
		return
	}
	if s.found(s.check()) {
		s.post.News()
	}
}
