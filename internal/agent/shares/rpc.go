package shares

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path"
	"slices"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/catalog"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
)

// RPC examines a data directory on another member. The directory need not be in the configuration yet.
var RPC = transport.Method[Request, Response]{Name: "data-directory"}

// CallTimeout limits a call of RPC.
const CallTimeout = 20 * time.Second

// An Action is what a Request does.
type Action string

const (
	CheckExists Action = "exists"  // Check only that the directory exists.
	CheckShare  Action = "check"   // Check that the directory is mounted and writable.
	Compare     Action = "compare" // Check that Request.Peer has the same storage.
	identify    Action = "identify"
	findToken   Action = "find-token"
)

// Request is the argument of RPC.
type Request struct {
	Action    Action    `json:"action"`
	Directory Directory `json:"directory"`
	Peer      string    `json:"peer,omitempty"`  // for Compare
	Token     []byte    `json:"token,omitempty"` // for findToken
}

// Response is the result of RPC.
type Response struct {
	Problem  catalog.Message `json:"problem,omitzero"`
	Storage  string          `json:"storage,omitempty"`   // for identify; empty unless the share is mounted
	HasToken bool            `json:"has_token,omitempty"` // for findToken
	// UnconfiguredMount is the mount point of the share if the member could not mount it again. It is for CheckShare.
	UnconfiguredMount string `json:"unconfigured_mount,omitempty"`
}

// Call sends a request to a member, which may be this one. An error means that the result is unknown.
func (m *Monitor) Call(ctx context.Context, node string, r Request) (Response, error) {
	if node == m.cfg.Node {
		return m.Serve(ctx, node, r)
	}
	return m.cfg.Call(ctx, node, r)
}

// Serve handles RPC.
func (m *Monitor) Serve(ctx context.Context, _ string, r Request) (resp Response, err error) {
	d := r.Directory
	if r.Action == CheckExists {
		return Response{Problem: d.checkExists(ctx)}, nil
	}

	if r.Action == CheckShare {
		if unpacked := m.findUnpackedAbove(ctx, d); unpacked != "" {
			return Response{Problem: catalog.New(catalog.ShareInApplication, "directory", d.Path, "application", unpacked)}, nil
		}
	}

	at, err := d.locate(m.sys)
	if r.Action == CheckShare && at.hasUntrustedLink {
		return Response{Problem: catalog.New(catalog.ShareBehindLink, "directory", d.Path)}, nil
	}
	if r.Action == CheckShare {
		if problem, err := at.checkMountPoint(ctx); err != nil || !problem.IsZero() {
			return Response{Problem: problem}, err
		}
	}
	if r.Action == CheckShare && at.pending != "" {
		// A mount would hide the files of a service that is using the local directory.
		if m.isUsedWithoutShare(ctx, d, at) {
			return Response{Problem: catalog.New(catalog.ShareIsLocal, "directory", d.Path)}, nil
		}
		m.mount(ctx, at.pending, accessTimeout)
		at, err = d.locate(m.sys)
	}
	switch {
	case err != nil:
		return resp, err
	case !at.isMounted:
		resp.Problem = d.describeUnmounted(at)
		if missing := d.checkExists(ctx); !missing.IsZero() && at.pending == "" {
			resp.Problem = missing
		}
		return resp, nil
	case r.Action == identify:
		return Response{Storage: at.storage()}, nil
	}

	w, err := d.findWriter(ctx, m.sys, at)
	if err != nil {
		return resp, err
	}
	switch r.Action {
	case CheckShare:
		if !m.sys.isConfigured(at.mount.Point) {
			resp.UnconfiguredMount = at.mount.Point
		}
		if resp.Problem, _ = d.checkAccess(ctx, w, at); resp.Problem.IsZero() {
			resp.Problem = m.checkRunningService(ctx, d, w, at)
		}
	case Compare:
		resp.Problem, err = m.compare(ctx, d, w, at, r.Peer)
	case findToken:
		err = d.access(ctx, func() error { return w.files.CheckExists(tokenFile(at, r.Token)) })
		resp.HasToken = err == nil
		if servicefs.IsMissing(err) {
			err = d.checkStillAt(m.sys, at)
		}
	default:
		err = fmt.Errorf("unknown action %q", r.Action)
	}
	return resp, err
}

// isUsedWithoutShare reports whether a service may be running while the bare mount point has files.
func (m *Monitor) isUsedWithoutShare(ctx context.Context, d Directory, at location) bool {
	err := d.access(ctx, func() error {
		dir, err := os.Open(at.pending + "/") // The slash keeps this call from opening a pipe or a device.
		if err != nil {
			return err
		}
		defer dir.Close()
		_, err = dir.Readdirnames(1)
		return err
	})

	hasFiles := err == nil
	return hasFiles && slices.ContainsFunc(d.Services, func(s resources.Spec) bool {
		if s.Unit == "" {
			return true // The request lacks the settings that identify its processes.
		}
		pid, _, err := m.cfg.OldestProcess(ctx, s)
		return pid != 0 || err != nil
	})
}

// findUnpackedAbove returns the unpacked application that contains the directory, or "" if none is known.
func (m *Monitor) findUnpackedAbove(ctx context.Context, d Directory) string {
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	unpacked, _ := fsutil.RunGuarded(ctx, m.installationGuard, func() string {
		for _, s := range d.Services {
			in, _ := m.cfg.Installation(ctx, s)
			for _, app := range in.Applications {
				if slices.Contains(pathsTo(d.Path), app.Unpacked) {
					return app.Unpacked
				}
			}
		}
		return ""
	})
	return unpacked
}

// checkExists returns a message if the directory is known to be missing.
func (d Directory) checkExists(ctx context.Context) catalog.Message {
	err := d.access(ctx, func() error {
		_, err := os.Stat(d.Path)
		return err
	})
	if servicefs.IsMissing(err) {
		return catalog.New(catalog.DataDirectoryMissing, "directory", d.Path)
	}
	return catalog.Message{}
}

// checkRunningService returns a message if a service was started before its unit or the share was set up, and needs a restart.
func (m *Monitor) checkRunningService(ctx context.Context, d Directory, w writer, at location) catalog.Message {
	for _, s := range d.Services {
		if s.Unit == "" {
			continue // The service has the mounts of the agent.
		}
		pid, _, _ := m.cfg.OldestProcess(ctx, s)
		view, err := m.sys.mounts(pid)
		if err != nil {
			continue // The service is stopped.
		}

		seen := view.top(at.path)
		isReadOnly := s.Unit == w.unit && seen.IsReadOnly && seen.identify(at.path) == at.storage()
		if isReadOnly || at.isBareIn(view) {
			return catalog.New(catalog.ShareNeedsRestart, "directory", d.Path, "unit", s.Unit)
		}

		// A mount does not affect the files that are already open, such as an embedded database.
		written := m.sys.writtenMounts(pid, at.path)
		for _, layer := range view.layers(at.path) {
			if slices.Contains(at.bare, layer.identify(at.path)) && slices.Contains(written, layer.ID) {
				return catalog.New(catalog.ShareHidesOpenFiles, "directory", d.Path, "unit", s.Unit)
			}
		}
	}
	return catalog.Message{}
}

func tokenFile(at location, token []byte) string {
	return path.Join(at.path, fmt.Sprintf(".had-check-%x", token))
}

// compare returns a message if a peer does not see a file that this member creates. The file has a new name, so
// neither a copy of the directory nor a cache can have it. An error, as for a full share, means that the result is unknown.
func (m *Monitor) compare(ctx context.Context, d Directory, w writer, at location, peer string) (catalog.Message, error) {
	token := make([]byte, 8)
	rand.Read(token)
	file := tokenFile(at, token)
	if err := d.access(ctx, func() error { return w.files.Touch(file) }); err != nil {
		return catalog.Message{}, fmt.Errorf("creating a test file: %w", err)
	}

	resp, callErr := m.Call(ctx, peer, Request{Action: findToken, Directory: d, Token: token})
	removeErr := d.access(context.WithoutCancel(ctx), func() error { return w.files.Remove(file) })
	switch {
	case callErr != nil:
		return catalog.Message{}, callErr
	case resp.HasToken:
		return catalog.Message{}, nil
	case !resp.Problem.IsZero():
		return catalog.Message{}, fmt.Errorf("on %s, %s", peer, resp.Problem)
	case removeErr != nil: // The application may have deleted the file before the peer looked for it.
		return catalog.Message{}, fmt.Errorf("removing the test file: %w", removeErr)
	}
	if err := d.checkStillAt(m.sys, at); err != nil {
		return catalog.Message{}, err
	}
	return catalog.New(catalog.ShareDiffers, "directory", d.Path, "member", m.cfg.Node, "peer", peer), nil
}
