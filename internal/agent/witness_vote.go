package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/peer/witnessstore"
	"hacluster/raft/votes"
)

// maxWitnessStepInterval limits how late a member notices that it needs the witness vote.
const maxWitnessStepInterval = 100 * time.Millisecond

// witnessVoter runs votes.WitnessVote on a member. It sends the requests to the witness store, and lets Raft and the
// lease count the vote while this member holds it.
type witnessVoter struct {
	n *Node

	mu         sync.Mutex
	report     cluster.WitnessReport
	conditions []incident.Condition
}

// run uses each witness store that the cluster has, until ctx is canceled.
func (w *witnessVoter) run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := w.n.raft.Changed()
		if store := w.n.raft.MembershipState().WitnessStore; store != nil {
			w.use(ctx, *store)
			continue
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// use returns when ctx is canceled, or the cluster no longer has this store.
func (w *witnessVoter) use(ctx context.Context, store cluster.WitnessStore) {
	n := w.n
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer w.publish(cluster.WitnessReport{}, nil)
	defer w.cast(lease.WitnessVoteChanged{})

	vote := votes.NewWitnessVote(n.id.Name, store, n.clock())
	client := &witnessClient{store: store}
	responses := make(chan votes.WitnessResponse, 1)
	cast := ""
	for {
		in := w.gatherInput()
		if in.State.WitnessStore == nil || in.State.WitnessStore.ID != store.ID {
			w.deleteRecord(store)
			return
		}
		request := vote.Step(in, n.clock())
		if voter := vote.Voter(); voter != cast {
			cast = voter
			w.cast(vote.LeaseEvent())
			w.logChange(voter, store)
		}
		if request != nil {
			// A process that has never had contact with the other member may have booted after a forced quorum.
			needsBootGuard := request.Write != nil && cast == "" && in.Peer.LastHeartbeat.IsZero()
			n.goroutines.Go(func() {
				if needsBootGuard && (&bootGuard{n: n}).findForcedMember(ctx) != "" {
					responses <- votes.WitnessResponse{Failure: "quorum was forced on the other member"}
					return
				}
				responses <- client.send(ctx, *request, in.Timing.WitnessTimeout())
			})
		}
		w.publish(vote.Report(in), vote.Conditions(in))

		select {
		case <-ctx.Done():
			return
		case response := <-responses:
			if response.Failure == "" {
				n.leases.Step(lease.WitnessStoreResponded{Voter: store.Voter()})
			}
			vote.HandleResponse(response, n.clock())
		case <-time.After(min(in.Timing.Heartbeat, maxWitnessStepInterval)):
		}
	}
}

// gatherInput collects what the decisions about the witness vote depend on.
func (w *witnessVoter) gatherInput() votes.WitnessInput {
	n := w.n
	st := n.raft.MembershipState()
	in := n.leases.WitnessInput(st.OtherMember(n.id.Name))
	position := n.raft.Position()
	in.State, in.LastIndex, in.Applied = st, position.Index, position.Applied
	in.Timing = n.timing.Current()
	in.LeaderlessFor = n.leaderless.LeaderlessFor()
	// The links matter only while the members lack contact, so an idle node does not query the kernel in every step.
	if in.LeaderlessFor > 0 || in.Peer.Expired || n.clock().Sub(in.Peer.LastAnswer) > 2*in.Timing.Heartbeat {
		in.ClientLinkDown = n.isClientLinkDown()
	}
	in.DiskFailing = in.DiskFailing || n.raft.IsDiskHung() // The report shows the failure only after a delay.
	servers, _ := n.raft.Servers()                         // This fails only during shutdown.
	for _, s := range servers {
		if s.Voter {
			in.Voters = append(in.Voters, s.Name)
		}
	}
	return in
}

// cast makes Raft and the lease answer for the voter of a witness store, or stop doing so.
func (w *witnessVoter) cast(change lease.WitnessVoteChanged) {
	w.n.leases.Step(change)
	w.n.raft.SetWitnessVote(change.Voter)
}

func (w *witnessVoter) logChange(voter string, store cluster.WitnessStore) {
	if voter == "" {
		w.n.log.Info("this node no longer casts the witness vote", "store", store.Location.String())
		return
	}
	w.n.log.Info("this node casts the witness vote", "store", store.Location.String())
}

// deleteRecord removes the record of a store that the cluster has stopped using. Otherwise a member that is restored
// from an older backup could still acquire its vote.
func (w *witnessVoter) deleteRecord(store cluster.WitnessStore) {
	// The stored log may have named a store in an entry that was never committed, or dropped it in such an entry.
	applied := w.n.raft.State()
	isInUse := applied.WitnessStore != nil && applied.WitnessStore.ID == store.ID
	if isInUse || !w.n.raft.IsCaughtUp(applied.Index) {
		return
	}
	w.n.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(w.n.ctx, w.n.timing.Current().WitnessTimeout())
		defer cancel()
		if err := witnessstore.Delete(ctx, store.Location, store.Key()); err != nil {
			w.n.log.Info("failed to delete the record of the previous witness store; you can delete it manually",
				"store", store.Location.String(), "record", store.Key(), "err", err)
		}
	})
}

// publish makes a changed result part of this node's report.
func (w *witnessVoter) publish(report cluster.WitnessReport, conditions []incident.Condition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if report != w.report || !slices.EqualFunc(conditions, w.conditions, incident.Condition.Equal) {
		w.report, w.conditions = report, conditions
		w.n.waker.Wake()
	}
}

// latest returns this node's view of the witness store, and what keeps it from using the store.
func (w *witnessVoter) latest() (cluster.WitnessReport, []incident.Condition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.report, w.conditions
}

// witnessClient sends the requests of one votes.WitnessVote, one at a time.
type witnessClient struct {
	store  cluster.WitnessStore
	opened witnessstore.Store
}

// send carries out one request.
func (c *witnessClient) send(ctx context.Context, request votes.WitnessRequest, timeout time.Duration) votes.WitnessResponse {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := c.trySend(ctx, request)
	switch {
	case errors.Is(err, witnessstore.ErrConflict):
		return votes.WitnessResponse{Conflict: true}
	case errors.Is(err, context.DeadlineExceeded):
		return votes.WitnessResponse{Failure: "no response within " + timeout.String()}
	case err != nil:
		return votes.WitnessResponse{Failure: err.Error()}
	}
	return response
}

func (c *witnessClient) trySend(ctx context.Context, request votes.WitnessRequest) (_ votes.WitnessResponse, err error) {
	if c.opened == nil {
		if c.opened, err = witnessstore.Open(c.store.Location, c.store.Key()); err != nil {
			return votes.WitnessResponse{}, err
		}
	}
	if request.Write != nil {
		version, err := c.opened.Swap(ctx, witnessstore.Version(request.Version), request.Write.Encode())
		return votes.WitnessResponse{Version: string(version)}, err
	}
	value, version, err := c.opened.Read(ctx)
	if err != nil {
		return votes.WitnessResponse{}, err
	}
	record, err := votes.DecodeWitnessRecord(value)
	return votes.WitnessResponse{Record: record, Version: string(version)}, err
}
