package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/api"
	"hacluster/test/lab"
)

// injection is the context in which an injector runs.
type injection struct {
	cluster         *nemesisCluster
	fault           Fault
	plan            Plan
	ctx             context.Context
	runInBackground func(func() string) // Runs work that can block, and adds its result to the fault's note.
}

func (h *injection) node() *lab.Node { return h.cluster.Lab.Node(h.fault.Node) }

// An injector starts a fault. It returns a function that ends the fault (or nil) and a note on the parameters
// it chose. An error means that the fault had no effect, usually because of the other fault of the round.
type injector func(h *injection) (undo func() error, note string, err error)

// injectors has one entry for each of FaultKinds.
var injectors = map[string]injector{
	"agent killed": func(h *injection) (func() error, string, error) {
		return nil, "", h.cluster.signalAgent(h.fault.Node, (*lab.Node).Kill9)
	},
	"agent frozen": func(h *injection) (func() error, string, error) { return h.freeze(h.selectAgent) },
	"parent killed": func(h *injection) (func() error, string, error) {
		return h.restartAgent, "", h.cluster.Supervisor(h.fault.Node).Kill9()
	},
	"parent frozen": func(h *injection) (func() error, string, error) { return h.freeze(h.selectSupervisor) },
	"both killed":   injectBothKilled,
	"both frozen":   func(h *injection) (func() error, string, error) { return h.freeze(h.selectSupervisor, h.selectAgent) },
	"all frozen": func(h *injection) (func() error, string, error) {
		return h.node().ThawAll, "", h.node().FreezeAll()
	},
	"machine paused": func(h *injection) (func() error, string, error) {
		return h.node().Resume, "", h.node().Pause()
	},
	"starved":        injectStarvation,
	"agent upgraded": injectUpgrade,
	"agent stopped": func(h *injection) (func() error, string, error) {
		return h.restartAgent, "", h.cluster.Supervisor(h.fault.Node).Signal(unix.SIGTERM)
	},
	"power cut": func(h *injection) (func() error, string, error) {
		h.cluster.poweredOff[h.fault.Node] = true
		return func() error { return errors.Join(h.cluster.restorePower(h.fault.Node), h.restartAgent()) }, "", h.node().PowerCut()
	},
	"disk full": injectDiskFull,

	"service killed": func(h *injection) (func() error, string, error) {
		return nil, "", h.cluster.signalService(h.fault.Node, (*lab.Node).Kill9)
	},
	"service frozen": func(h *injection) (func() error, string, error) { return h.freeze(h.selectByCommand("testservice")) },
	"service hangs":  injectServiceHang,
	"exclusive killed": func(h *injection) (func() error, string, error) {
		return nil, "", h.selectByCommand(exclusiveArg)((*lab.Node).Kill9)
	},
	"exclusive frozen": func(h *injection) (func() error, string, error) { return h.freeze(h.selectByCommand(exclusiveArg)) },
	"refuses to stop":  injectIgnoredStop,

	"cable pulled": func(h *injection) (func() error, string, error) {
		return func() error { return h.node().CableIn() }, "", h.node().CableOut()
	},
	"silenced": func(h *injection) (func() error, string, error) {
		return func() error { return h.node().Unsilence() }, "", h.node().Silence()
	},
	"switch outage": injectSwitchOutage,
	"cut from peers": func(h *injection) (func() error, string, error) {
		return h.reconnect, "", h.cluster.Lab.IsolateFromPeers(h.fault.Node)
	},
	"cannot reach peers": func(h *injection) (func() error, string, error) {
		return h.reconnect, "", h.cluster.Lab.IsolateOutgoing(h.fault.Node)
	},
	"cannot hear peers": func(h *injection) (func() error, string, error) {
		return h.reconnect, "", h.cluster.Lab.IsolateIncoming(h.fault.Node)
	},
	"cut from one peer": func(h *injection) (func() error, string, error) {
		peers := h.peers()
		peer := peers[h.fault.Variant%len(peers)]
		return h.reconnect, peer, h.cluster.Lab.Partition(h.fault.Node, peer)
	},
	"frames lost": func(h *injection) (func() error, string, error) {
		percent := 5 + h.fault.Variant%60
		return func() error { return h.cluster.Lab.Loss(h.fault.Node, 0) }, fmt.Sprintf("%d %%", percent), h.cluster.Lab.Loss(h.fault.Node, percent)
	},
	"frames delayed": func(h *injection) (func() error, string, error) {
		d := time.Duration(1+h.fault.Variant%100) * time.Millisecond
		return h.disturbLinks(lab.Disturbance{Delay: d, Jitter: time.Duration(h.fault.Variant/100) * 5 * time.Millisecond})
	},
	"frames doubled": func(h *injection) (func() error, string, error) {
		return h.disturbLinks(lab.Disturbance{Duplicate: 10 + h.fault.Variant%80})
	},
	"frames reordered": func(h *injection) (func() error, string, error) {
		return h.disturbLinks(lab.Disturbance{Reorder: 5 + h.fault.Variant%50, ReorderDelay: time.Duration(5+h.fault.Variant/10) * time.Millisecond})
	},
	"frames spoiled": func(h *injection) (func() error, string, error) {
		return h.disturbLinks(lab.Disturbance{Delay: time.Duration(h.fault.Variant%20) * time.Millisecond, Jitter: 20 * time.Millisecond,
			Loss: h.fault.Variant % 30, Duplicate: 10, Reorder: 10})
	},
	"packet filter flushed": func(h *injection) (func() error, string, error) {
		ctx, cancel := context.WithTimeout(h.ctx, 5*time.Second)
		defer cancel()
		out, err := h.node().Command(ctx, "nft", "flush", "ruleset").CombinedOutput()
		return nil, string(out), err
	},
	"address removed": func(h *injection) (func() error, string, error) {
		vip := h.cluster.VIP
		if h.fault.Role == RoleExclusiveOwner {
			vip = h.cluster.Lab.VIP(1)
		}
		return nil, "", h.node().DelAddr(netip.PrefixFrom(vip.Addr(), 32))
	},

	"leader moves":          func(h *injection) (func() error, string, error) { return h.freeze(h.selectAgent) },
	"group moved":           injectSwitchover,
	"drained":               injectDrain,
	"configuration applied": injectConfigChange,
}

func (h *injection) peers() (out []string) {
	for _, n := range Nodes {
		if n != h.fault.Node {
			out = append(out, n)
		}
	}
	return out
}

func (h *injection) reconnect() error { return h.cluster.Lab.Reconnect(h.fault.Node) }

// disturbLinks degrades the traffic between the target node and its peers.
func (h *injection) disturbLinks(d lab.Disturbance) (func() error, string, error) {
	note := fmt.Sprintf("delay %s + up to %s, %d %% lost, %d %% doubled, %d %% late", formatMillis(d.Delay), formatMillis(d.Jitter), d.Loss,
		d.Duplicate, d.Reorder)
	return func() error { return h.cluster.Lab.DisturbNode(h.fault.Node, lab.Disturbance{}) }, note, h.cluster.Lab.DisturbNode(h.fault.Node, d)
}

// restartAgent starts had on the target node if it has exited.
func (h *injection) restartAgent() error {
	if _, gone := h.cluster.exitStatus(h.fault.Node); !gone {
		return nil // It is still shutting down. restartExitedAgents starts it later.
	}
	return h.cluster.startInstalledAgent(h.fault.Node)
}

// A processSelector finds a process on the target node and calls do with its ID.
type processSelector func(do func(*lab.Node, int) error) error

func (h *injection) selectAgent(do func(*lab.Node, int) error) error {
	return h.cluster.signalAgent(h.fault.Node, do)
}

func (h *injection) selectSupervisor(do func(*lab.Node, int) error) error {
	return do(h.node(), h.cluster.Supervisor(h.fault.Node).PID())
}

// selectByCommand selects a process by a part of its command line. It ignores a shell that is about to
// execute the command.
func (h *injection) selectByCommand(part string) processSelector {
	return func(do func(*lab.Node, int) error) error {
		for _, pid := range h.node().PIDs() {
			line, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "cmdline"))
			if err == nil && bytes.Contains(line, []byte(part)) && !bytes.HasPrefix(line, []byte("/bin/sh")) {
				return do(h.node(), pid)
			}
		}
		return fmt.Errorf("%s does not run on %s", strings.Trim(part, "\x00"), h.fault.Node)
	}
}

// exclusiveArg identifies the exclusive service in /proc/PID/cmdline.
const exclusiveArg = "\x00exclusive\x00"

// freeze stops the selected processes. The undo function resumes them by ID, because they may have been
// replaced by then.
func (h *injection) freeze(which ...processSelector) (func() error, string, error) {
	var pids []int
	var errs []error
	for _, c := range which {
		errs = append(errs, c(func(n *lab.Node, pid int) error {
			pids = append(pids, pid)
			return n.Freeze(pid)
		}))
	}
	return func() error {
		var errs []error
		for _, pid := range pids {
			if err := h.node().Thaw(pid); err != nil && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}, "", errors.Join(errs...)
}

// injectSwitchOutage drops the packets of all nodes, so that every lease can expire while no node can take over.
func injectSwitchOutage(h *injection) (func() error, string, error) {
	forAllNodes := func(do func(*lab.Node, ...int) error) (err error) {
		for _, name := range Nodes {
			err = errors.Join(err, do(h.cluster.Lab.Node(name)))
		}
		return err
	}
	return func() error { return forAllNodes((*lab.Node).Unsilence) }, "", forAllNodes((*lab.Node).Silence)
}

func injectBothKilled(h *injection) (func() error, string, error) {
	parent := h.cluster.Supervisor(h.fault.Node)
	if err := parent.Freeze(); err != nil { // This keeps the supervisor from restarting the agent.
		return nil, "", err
	}
	return h.restartAgent, "", errors.Join(h.cluster.signalAgent(h.fault.Node, (*lab.Node).Kill9), parent.Kill9())
}

// injectStarvation stops all processes of the node for most of the time, as an overloaded hypervisor does.
func injectStarvation(h *injection) (func() error, string, error) {
	o := lab.StarveOptions{Percent: 60 + h.fault.Variant%39, Period: time.Duration(20+h.fault.Variant/2) * time.Millisecond}
	return h.node().StopStarving, fmt.Sprintf("%d %% of %s", o.Percent, formatMillis(o.Period)), h.node().Starve(o)
}

// injectUpgrade switches to the other build of had, as a package upgrade does. If another fault has frozen
// the agent, the restart is deferred.
func injectUpgrade(h *injection) (func() error, string, error) {
	p := h.cluster.Supervisor(h.fault.Node)
	if err := p.Signal(unix.SIGUSR1); err != nil {
		return nil, "", err
	}
	h.cluster.runsNextVersion[h.fault.Node] = !h.cluster.runsNextVersion[h.fault.Node]
	select {
	case <-p.Done():
		return nil, "", h.cluster.startInstalledAgent(h.fault.Node)
	case <-time.After(time.Second):
		return h.restartAgent, "it ends late", nil
	}
}

// injectDiskFull fills the node's disk and generates Raft writes, so that the node runs into the full disk.
func injectDiskFull(h *injection) (func() error, string, error) {
	if err := h.node().FillDisk(); err != nil {
		return nil, "", err
	}
	end := time.Now().Add(h.fault.Duration)
	h.runInBackground(func() string {
		n := 0
		for ; time.Now().Before(end) && h.ctx.Err() == nil; n++ {
			// The request is allowed to fail.
			_, _ = h.cluster.sendRequest(h.ctx, api.TokenRequest{TTL: time.Minute + time.Duration(n)*time.Second})
			time.Sleep(50 * time.Millisecond)
		}
		return fmt.Sprintf("%d writes", n)
	})
	return func() error { return errors.Join(h.node().FreeDisk(), h.restartAgent()) }, "", nil
}

// injectServiceHang makes the service accept connections without responding. A process that replaces it is
// not affected.
func injectServiceHang(h *injection) (func() error, string, error) {
	hung := 0
	err := h.selectByCommand("testservice")(func(n *lab.Node, pid int) error {
		hung = pid
		return n.Signal(pid, unix.SIGUSR1)
	})
	return func() error {
		if err := h.node().Signal(hung, unix.SIGUSR2); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
		return nil
	}, "", err
}

// injectIgnoredStop moves the exclusive group while its service ignores SIGTERM, so that had must kill it.
func injectIgnoredStop(h *injection) (func() error, string, error) {
	if err := os.WriteFile(h.cluster.ignoreStopFile(h.fault.Node), nil, 0o644); err != nil {
		return nil, "", err
	}
	h.sendInBackground(api.MoveRequest{Group: exclusiveGroup, Node: OtherMember(h.fault.Node)})
	return func() error { return os.Remove(h.cluster.ignoreStopFile(h.fault.Node)) }, "", nil
}

// sendInBackground sends a request without delaying the other fault, which may have left the cluster without
// a leader.
func (h *injection) sendInBackground(w api.Request) {
	h.runInBackground(func() string {
		if _, err := h.cluster.sendRequest(h.ctx, w); err != nil {
			return "refused: " + err.Error()
		}
		return ""
	})
}

func injectSwitchover(h *injection) (func() error, string, error) {
	group := Group
	if h.fault.Role == RoleExclusiveOwner {
		group = exclusiveGroup
	}
	h.sendInBackground(api.MoveRequest{Group: group, Node: OtherMember(h.fault.Node)})
	return nil, "", nil
}

func injectDrain(h *injection) (func() error, string, error) {
	h.sendInBackground(api.DrainRequest{Node: h.fault.Node})
	return func() error {
		_, err := h.cluster.sendRequest(h.ctx, api.ResumeRequest{Node: h.fault.Node})
		return err // If there is no leader now, waitConverged resumes the node.
	}, "", nil
}

// injectConfigChange changes the timing profile, the kernel lease or both. None of these restarts a service.
func injectConfigChange(h *injection) (func() error, string, error) {
	p := h.plan
	what := h.fault.Variant % 3
	if what != 1 {
		p.Timing = map[string]string{"standard": "lan", "lan": "fast", "fast": "standard"}[p.Timing]
	}
	if what != 0 {
		p.Layer = map[string]string{"gate": "address", "address": "gate"}[p.Layer]
	}
	text := h.cluster.configFor(p)
	h.cluster.appliedPlan = Plan{} // The request may or may not succeed, so the next round must apply its own configuration.
	h.runInBackground(func() string {
		if _, err := h.cluster.sendRequest(h.ctx, api.ApplyRequest{Config: text, File: "cluster.toml"}); err != nil {
			return "refused: " + err.Error()
		}
		return "to " + p.Timing + " " + p.Layer
	})
	return nil, "", nil
}
