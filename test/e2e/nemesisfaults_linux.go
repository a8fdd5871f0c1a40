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

// injection is one strike under way.
type injection struct {
	*nemesisCluster
	Fault
	plan            Plan // of the round
	ctx             context.Context
	runInBackground func(func() string) // does something beside the timeline; what it returns is noted
}

func (h *injection) node() *lab.Node { return h.Lab.Node(h.Node) }

// A fault begins, and returns what ends it, nil when nothing has to; the note says what was drawn. An error says that
// it has no effect here and now: another fault of the round was faster.
type injector func(h *injection) (undo func() error, note string, err error)

// injectors has one entry per Kind.
var injectors = map[string]injector{
	"agent killed": func(h *injection) (func() error, string, error) {
		return nil, "", h.signalAgent(h.Node, (*lab.Node).Kill9)
	},
	"agent frozen": func(h *injection) (func() error, string, error) { return h.freeze(h.selectAgent) },
	"parent killed": func(h *injection) (func() error, string, error) {
		return h.restartAgent, "", h.Supervisor(h.Node).Kill9()
	},
	"parent frozen": func(h *injection) (func() error, string, error) { return h.freeze(h.selectSupervisor) },
	"both killed":   bothKilled,
	"both frozen":   func(h *injection) (func() error, string, error) { return h.freeze(h.selectSupervisor, h.selectAgent) },
	"all frozen": func(h *injection) (func() error, string, error) {
		return h.node().ThawAll, "", h.node().FreezeAll()
	},
	"machine paused": func(h *injection) (func() error, string, error) {
		return h.node().Resume, "", h.node().Pause()
	},
	"starved":        starved,
	"agent upgraded": upgraded,
	"agent stopped": func(h *injection) (func() error, string, error) {
		return h.restartAgent, "", h.Supervisor(h.Node).Signal(unix.SIGTERM)
	},
	"power cut": func(h *injection) (func() error, string, error) {
		h.poweredOff[h.Node] = true
		return func() error { return errors.Join(h.restorePower(h.Node), h.restartAgent()) }, "", h.node().PowerCut()
	},
	"disk full": diskFull,

	"service killed": func(h *injection) (func() error, string, error) {
		return nil, "", h.signalService(h.Node, (*lab.Node).Kill9)
	},
	"service frozen": func(h *injection) (func() error, string, error) { return h.freeze(h.selectByCommand("testservice")) },
	"service hangs":  serviceHangs,
	"exclusive killed": func(h *injection) (func() error, string, error) {
		return nil, "", h.selectByCommand(exclusiveArg)((*lab.Node).Kill9)
	},
	"exclusive frozen": func(h *injection) (func() error, string, error) { return h.freeze(h.selectByCommand(exclusiveArg)) },
	"refuses to stop":  refusesToStop,

	"cable pulled": func(h *injection) (func() error, string, error) {
		return func() error { return h.node().CableIn() }, "", h.node().CableOut()
	},
	"silenced": func(h *injection) (func() error, string, error) {
		return func() error { return h.node().Unsilence() }, "", h.node().Silence()
	},
	"switch outage": switchOutage,
	"cut from peers": func(h *injection) (func() error, string, error) {
		return h.reconnect, "", h.Lab.IsolateFromPeers(h.Node)
	},
	"cannot reach peers": func(h *injection) (func() error, string, error) {
		return h.reconnect, "", h.Lab.IsolateOutgoing(h.Node)
	},
	"cannot hear peers": func(h *injection) (func() error, string, error) {
		return h.reconnect, "", h.Lab.IsolateIncoming(h.Node)
	},
	"cut from one peer": func(h *injection) (func() error, string, error) {
		peers := h.peers()
		peer := peers[h.Variant%len(peers)]
		return h.reconnect, peer, h.Lab.Partition(h.Node, peer)
	},
	"frames lost": func(h *injection) (func() error, string, error) {
		percent := 5 + h.Variant%60
		return func() error { return h.Lab.Loss(h.Node, 0) }, fmt.Sprintf("%d %%", percent), h.Lab.Loss(h.Node, percent)
	},
	"frames delayed": func(h *injection) (func() error, string, error) {
		d := time.Duration(1+h.Variant%100) * time.Millisecond
		return h.disturbLinks(lab.Disturbance{Delay: d, Jitter: time.Duration(h.Variant/100) * 5 * time.Millisecond})
	},
	"frames doubled": func(h *injection) (func() error, string, error) {
		return h.disturbLinks(lab.Disturbance{Duplicate: 10 + h.Variant%80})
	},
	"frames reordered": func(h *injection) (func() error, string, error) {
		return h.disturbLinks(lab.Disturbance{Reorder: 5 + h.Variant%50, ReorderDelay: time.Duration(5+h.Variant/10) * time.Millisecond})
	},
	"frames spoiled": func(h *injection) (func() error, string, error) {
		return h.disturbLinks(lab.Disturbance{Delay: time.Duration(h.Variant%20) * time.Millisecond, Jitter: 20 * time.Millisecond,
			Loss: h.Variant % 30, Duplicate: 10, Reorder: 10})
	},
	"packet filter flushed": func(h *injection) (func() error, string, error) {
		ctx, cancel := context.WithTimeout(h.ctx, 5*time.Second)
		defer cancel()
		out, err := h.node().Command(ctx, "nft", "flush", "ruleset").CombinedOutput()
		return nil, string(out), err
	},
	"address removed": func(h *injection) (func() error, string, error) {
		vip := h.VIP
		if h.Role == RoleExclusiveOwner {
			vip = h.Lab.VIP(1)
		}
		return nil, "", h.node().DelAddr(netip.PrefixFrom(vip.Addr(), 32))
	},

	"leader moves":          func(h *injection) (func() error, string, error) { return h.freeze(h.selectAgent) },
	"group moved":           groupMoved,
	"drained":               drained,
	"configuration applied": configurationApplied,
}

func (h *injection) peers() (out []string) {
	for _, n := range Nodes {
		if n != h.Node {
			out = append(out, n)
		}
	}
	return out
}

func (h *injection) reconnect() error { return h.Lab.Reconnect(h.Node) }

// disturbLinks spoils what goes between the node and its peers.
func (h *injection) disturbLinks(d lab.Disturbance) (func() error, string, error) {
	note := fmt.Sprintf("delay %s + up to %s, %d %% lost, %d %% doubled, %d %% late", formatMillis(d.Delay), formatMillis(d.Jitter), d.Loss,
		d.Duplicate, d.Reorder)
	return func() error { return h.Lab.DisturbNode(h.Node, lab.Disturbance{}) }, note, h.Lab.DisturbNode(h.Node, d)
}

// restartAgent starts had again if it has ended.
func (h *injection) restartAgent() error {
	if _, gone := h.exitStatus(h.Node); !gone {
		return nil // it is still busy with ending; revive looks again
	}
	return h.startInstalledAgent(h.Node)
}

// processSelector does something to a process.
type processSelector func(do func(*lab.Node, int) error) error

func (h *injection) selectAgent(do func(*lab.Node, int) error) error {
	return h.signalAgent(h.Node, do)
}

func (h *injection) selectSupervisor(do func(*lab.Node, int) error) error {
	return do(h.node(), h.Supervisor(h.Node).PID())
}

// selectByCommand finds a process by a part of its command line. A shell that is only about to be it does not count.
func (h *injection) selectByCommand(part string) processSelector {
	return func(do func(*lab.Node, int) error) error {
		for _, pid := range h.node().PIDs() {
			line, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "cmdline"))
			if err == nil && bytes.Contains(line, []byte(part)) && !bytes.HasPrefix(line, []byte("/bin/sh")) {
				return do(h.node(), pid)
			}
		}
		return fmt.Errorf("%s does not run on %s", strings.Trim(part, "\x00"), h.Node)
	}
}

// exclusiveArg is how the command line of the exclusive service looks in /proc.
const exclusiveArg = "\x00exclusive\x00"

// freeze stops processes, and resumes those very processes at its end: by then another may be there in their place.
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

// switchOutage drops the packets of all nodes, so that every lease can expire while no node can take over.
func switchOutage(h *injection) (func() error, string, error) {
	forAllNodes := func(do func(*lab.Node, ...int) error) (err error) {
		for _, name := range Nodes {
			err = errors.Join(err, do(h.Lab.Node(name)))
		}
		return err
	}
	return func() error { return forAllNodes((*lab.Node).Unsilence) }, "", forAllNodes((*lab.Node).Silence)
}

func bothKilled(h *injection) (func() error, string, error) {
	parent := h.Supervisor(h.Node)
	if err := parent.Freeze(); err != nil { // so that it does not start another
		return nil, "", err
	}
	return h.restartAgent, "", errors.Join(h.signalAgent(h.Node, (*lab.Node).Kill9), parent.Kill9())
}

// starved stops all user space of the node most of the time, as under a host that has no time for it.
func starved(h *injection) (func() error, string, error) {
	o := lab.StarveOptions{Percent: 60 + h.Variant%39, Period: time.Duration(20+h.Variant/2) * time.Millisecond}
	return h.node().StopStarving, fmt.Sprintf("%d %% of %s", o.Percent, formatMillis(o.Period)), h.node().Starve(o)
}

// upgraded exchanges the program as a package does: had ends in order and the other version is started. An agent that
// is frozen by another fault ends later; it is revived then.
func upgraded(h *injection) (func() error, string, error) {
	p := h.Supervisor(h.Node)
	if err := p.Signal(unix.SIGUSR1); err != nil {
		return nil, "", err
	}
	h.runsNextVersion[h.Node] = !h.runsNextVersion[h.Node]
	select {
	case <-p.Done():
		return nil, "", h.startInstalledAgent(h.Node)
	case <-time.After(time.Second):
		return h.restartAgent, "it ends late", nil
	}
}

// diskFull leaves not a byte free, and has the cluster decide something so that it is noticed.
func diskFull(h *injection) (func() error, string, error) {
	if err := h.node().FillDisk(); err != nil {
		return nil, "", err
	}
	end := time.Now().Add(h.Duration)
	h.runInBackground(func() string {
		n := 0
		for ; time.Now().Before(end) && h.ctx.Err() == nil; n++ {
			// refused is as good
			_, _ = h.sendRequest(h.ctx, api.TokenRequest{TTL: time.Minute + time.Duration(n)*time.Second})
			time.Sleep(50 * time.Millisecond)
		}
		return fmt.Sprintf("%d writes", n)
	})
	return func() error { return errors.Join(h.node().FreeDisk(), h.restartAgent()) }, "", nil
}

// serviceHangs has the service accept connections and not answer them. Where had has put another in its place
// meanwhile, that one is well.
func serviceHangs(h *injection) (func() error, string, error) {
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

// refusesToStop moves the group of a service that ignores what asks it to stop, so that it must be killed.
func refusesToStop(h *injection) (func() error, string, error) {
	if err := os.WriteFile(h.ignoreStopFile(h.Node), nil, 0o644); err != nil {
		return nil, "", err
	}
	h.sendInBackground(api.MoveRequest{Group: exclusiveGroup, Node: OtherMember(h.Node)})
	return func() error { return os.Remove(h.ignoreStopFile(h.Node)) }, "", nil
}

// sendInBackground asks for something beside the timeline: with a second fault there may be nobody to answer for a while.
func (h *injection) sendInBackground(w api.Request) {
	h.runInBackground(func() string {
		if _, err := h.sendRequest(h.ctx, w); err != nil {
			return "refused: " + err.Error()
		}
		return ""
	})
}

func groupMoved(h *injection) (func() error, string, error) {
	group := Group
	if h.Role == RoleExclusiveOwner {
		group = exclusiveGroup
	}
	h.sendInBackground(api.MoveRequest{Group: group, Node: OtherMember(h.Node)})
	return nil, "", nil
}

func drained(h *injection) (func() error, string, error) {
	h.sendInBackground(api.DrainRequest{Node: h.Node})
	return func() error {
		_, err := h.sendRequest(h.ctx, api.ResumeRequest{Node: h.Node})
		return err // no leader just now: converge asks again
	}, "", nil
}

// configurationApplied changes something that services do not notice: the profile, the kernel lease, or both.
func configurationApplied(h *injection) (func() error, string, error) {
	p := h.plan
	what := h.Variant % 3
	if what != 1 {
		p.Timing = map[string]string{"standard": "lan", "lan": "fast", "fast": "standard"}[p.Timing]
	}
	if what != 0 {
		p.Layer = map[string]string{"gate": "address", "address": "gate"}[p.Layer]
	}
	text := h.configFor(p)
	h.appliedPlan = Plan{} // whether it came through or not: the next round puts its own in force
	h.runInBackground(func() string {
		if _, err := h.sendRequest(h.ctx, api.ApplyRequest{Config: text, File: "cluster.toml"}); err != nil {
			return "refused: " + err.Error()
		}
		return "to " + p.Timing + " " + p.Layer
	})
	return nil, "", nil
}
