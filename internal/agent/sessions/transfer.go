package sessions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
	"hacluster/resources/tomcat"
)

const (
	// CallTimeout limits one request, and so the delay that an unresponsive previous owner can cause.
	CallTimeout  = 5 * time.Second
	fetchTimeout = 15 * time.Second
	totalTimeout = fetchTimeout + 5*time.Second // includes the work on the local disk

	chunkBytes      = 1 << 20
	maxArchiveBytes = tomcat.MaxSessionBytes + 1<<20 // includes the headers
)

// RPC fetches a part of the sessions from the previous owner.
var RPC = transport.Method[Request, Chunk]{Name: "saved-sessions"}

// Request selects a part of the archive of the sessions that a Tomcat had at the end of an epoch.
type Request struct {
	Group    string `json:"group"`
	Resource string `json:"resource"`
	Epoch    uint64 `json:"epoch"`
	Offset   int64  `json:"offset"`
	// Done means that the caller needs nothing more, so the previous owner may shut down.
	Done bool `json:"done,omitempty"`
}

// Chunk is the response to a Request. Data is shorter than chunkBytes at the end of the archive.
type Chunk struct {
	Data []byte `json:"data,omitempty"`
	// Unused means that the node has neither received sessions nor served clients in that epoch.
	Unused bool `json:"unused,omitempty"`
}

var errUnused = errors.New("the previous owner does not have them")

// BeforeStart gives a stopped Tomcat the sessions of the last instance that served clients, or none. It does nothing for
// other resources. A failure is reported, and must not prevent the start.
func (m *Mover) BeforeStart(ctx context.Context, spec resources.Spec, epoch uint64) {
	s, _ := m.find(spec.Group, spec.Name)
	gs := m.cfg.State().Groups[spec.Group]
	if !s.moves || gs.Epoch != epoch {
		return
	}

	s.update(func(n *notes) { n.failedIn, n.failure, n.isCopyCurrent = noEpoch, "", false })
	err := s.withFiles(ctx, func(ctx context.Context) error {
		err := m.prepareFiles(ctx, s, gs)
		isCopyCurrent := s.epoch == epoch && s.hasCopy()
		s.update(func(n *notes) { n.isCopyCurrent = isCopyCurrent })
		return err
	})
	storage := s.read().found.Storage
	maySave := storage == installation.StorageSaved || storage == installation.StorageUnknown
	if err == nil || ctx.Err() != nil || !maySave {
		return
	}

	why := fmt.Sprintf("%.300s", text.OneLine(err.Error()))
	s.update(func(n *notes) { n.failedIn, n.failedAt, n.failure = epoch, time.Now(), why })
	m.cfg.Log.Warn("failed to move the login sessions; starting without them", "group", spec.Group, "resource", spec.Name, "err", why)
	m.cfg.Record(cluster.Step{Group: spec.Group, Resource: spec.Name, Kind: cluster.StepSessionsLost, Why: catalog.Quote(why), At: time.Now()})
}

// prepareFiles decides which sessions are current, and puts them where Tomcat loads them.
func (m *Mover) prepareFiles(ctx context.Context, s service, gs cluster.GroupState) error {
	files, err := m.inspect(ctx, s)
	if files == nil {
		return err
	}

	previous := gs.Epoch - 1
	switch {
	// This is a restart in place.
	case s.epoch == gs.Epoch:

	// The first owner continues with what Tomcat has saved as a single server.
	case previous == gs.InitialEpoch:
		s.reset(gs.Epoch)

	// The group was offline, and no other node has had it since.
	case s.epoch == previous:

	// The sessions were lost with the previous owner, and any files here are older. Nothing waits for that node.
	case gs.TakenFrom[gs.LastOwner] == previous:
		return files.Remove()

	// The previous owner has the sessions, unless it has returned the group to this node without ever getting them.
	default:
		err := s.writeCopy(func(w io.Writer) error { return m.fetch(ctx, s, gs.LastOwner, previous, w) })
		if ctx.Err() != nil {
			return ctx.Err()
		}
		hasReturned := errors.Is(err, errUnused) && s.epoch != noEpoch && s.epoch == previous-1
		if err != nil && !hasReturned {
			return errors.Join(fmt.Errorf("fetching them from %s: %w", gs.LastOwner, err), files.Remove())
		}
	}
	s.setEpoch(gs.Epoch)

	// Tomcat deletes the files when it loads them, even if its start then fails. A copy therefore stays until it works.
	if s.hasCopy() {
		return s.installCopy(files)
	}
	if err := s.writeCopy(files.Export); err != nil {
		m.cfg.Log.Info("failed to copy the saved login sessions; they will be lost if this start fails", "group", s.spec.Group, "err", err)
	}
	return nil
}

// fetch writes the archive of the sessions that a node had at the end of an epoch.
func (m *Mover) fetch(ctx context.Context, s service, node string, epoch uint64, w io.Writer) error {
	if node == m.cfg.Node {
		return errUnused
	}
	if n := m.cfg.State().Nodes[node]; n.Lost || n.Role != cluster.RoleMember {
		return errors.New("the node is down")
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()

	request := Request{Group: s.spec.Group, Resource: s.spec.Name, Epoch: epoch}
	for !request.Done {
		chunk, err := m.callWithRetries(ctx, node, request)
		if err != nil {
			return err
		}
		if chunk.Unused {
			return errUnused
		}

		request.Offset += int64(len(chunk.Data))
		request.Done = len(chunk.Data) < chunkBytes
		if request.Offset > maxArchiveBytes {
			return errors.New("the node has sent too much data")
		}
		if _, err := w.Write(chunk.Data); err != nil {
			return err
		}
	}
	_, _ = m.cfg.Call(ctx, node, request) // The node may exit before it responds.
	return nil
}

// callWithRetries repeats a request for CallTimeout, which covers a broken connection or a restart of the other agent.
func (m *Mover) callWithRetries(ctx context.Context, node string, r Request) (Chunk, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	for {
		chunk, err := m.cfg.Call(ctx, node, r)
		if _, isRefused := errors.AsType[transport.RemoteError](err); err == nil || isRefused {
			return chunk, err
		}
		if !clock.Sleep(ctx, 200*time.Millisecond) {
			return chunk, errors.New("the node did not send them in time")
		}
	}
}

// Serve answers RPC.
func (m *Mover) Serve(ctx context.Context, from string, r Request) (Chunk, error) {
	// This node may not have applied the change of owner yet, or its agent may just have started.
	var s service
	isNextOwner := waitUntil(ctx, CallTimeout/2, func() bool {
		gs := m.cfg.State().Groups[r.Group]
		s, _ = m.find(r.Group, r.Resource)
		return s.moves && gs.Owner == from && gs.Epoch == r.Epoch+1 && gs.LastOwner == m.cfg.Node
	})
	if !isNextOwner {
		return Chunk{}, fmt.Errorf("%s has not recorded a handover to %s", m.cfg.Node, from)
	}
	markDelivered := func(n *notes) { n.delivered = r.Epoch }
	if r.Done {
		s.update(markDelivered)
		return Chunk{}, nil
	}

	var data []byte
	err := s.withFiles(ctx, func(ctx context.Context) (err error) {
		data, err = m.readChunk(ctx, s, r)
		return err
	})
	if err == nil {
		return Chunk{Data: data}, nil
	}
	s.update(markDelivered)
	if errors.Is(err, errUnused) {
		return Chunk{Unused: true}, nil
	}
	return Chunk{}, err
}

// readChunk returns a part of the copy. The first request moves Tomcat's files into the copy.
func (m *Mover) readChunk(ctx context.Context, s service, r Request) ([]byte, error) {
	if s.epoch != r.Epoch {
		return nil, errUnused
	}
	if !s.hasCopy() {
		files, err := m.inspect(ctx, s)
		if files == nil {
			return nil, errors.Join(errors.New("the directory of Tomcat is unknown"), err)
		}
		if err := s.writeCopy(files.Export); err != nil {
			return nil, err
		}
		_ = files.Remove() // The next start on this node removes them too, and reports an error.
	}

	file, err := os.Open(s.copyPath())
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.NewSectionReader(file, r.Offset, chunkBytes))
}

// AwaitDelivery delays the shutdown of a node that has just handed a group over, until the next owner has its sessions.
func (m *Mover) AwaitDelivery(ctx context.Context) {
	waitUntil(ctx, fetchTimeout, func() bool {
		for _, s := range m.all() {
			gs, n := m.cfg.State().Groups[s.spec.Group], s.read()
			previous := gs.Epoch - 1
			wasHandedOver := gs.Owner != "" && gs.LastOwner == m.cfg.Node && gs.TakenFrom[m.cfg.Node] != previous
			if s.moves && n.found.Files != nil && wasHandedOver && !gs.Recovery.HasRun && n.delivered != previous {
				return false
			}
		}
		return true
	})
}

// waitUntil reports whether a condition has become true within the limit.
func waitUntil(ctx context.Context, limit time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !condition() {
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return true
}
