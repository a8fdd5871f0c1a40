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
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/manage/api"
	"hacluster/internal/peer/witnessstore/storetest"
	"hacluster/test/lab"
)

// injection is the context in which an injector runs.
type injection struct {
	ctx        context.Context
	cluster    *nemesisCluster
	plan       Plan
	fault      *Fault
	background *sync.WaitGroup // Shared by the faults of the round.
	undo       func() error    // Set by start. May be nil.
	noteMu     sync.Mutex      // Guards fault.Note.
}

func (in *injection) start() {
	undo, note, err := injectors[in.fault.Kind](in)
	in.undo = undo
	in.addNote(note)
	if err != nil {
		in.addNote("without effect: " + err.Error())
	}
}

func (in *injection) end() {
	if in.undo == nil {
		return
	}
	if err := in.undo(); err != nil {
		in.addNote("ending it: " + err.Error())
	}
}

func (in *injection) addNote(note string) {
	if note == "" {
		return
	}
	in.noteMu.Lock()
	defer in.noteMu.Unlock()
	if in.fault.Note != "" {
		in.fault.Note += ", "
	}
	in.fault.Note += note
}

// runInBackground runs work that can block, and adds its result to the fault's note.
func (in *injection) runInBackground(work func() (note string)) {
	in.background.Go(func() { in.addNote(work()) })
}

func (in *injection) node() *lab.Node { return in.cluster.Lab.Node(in.fault.Node) }

// An injector starts a fault. It returns a function that ends the fault (or nil) and a note on the parameters
// it chose. An error means that the fault had no effect, usually because of the other fault of the round.
type injector func(in *injection) (undo func() error, note string, err error)

// injectors has one entry for each of FaultKinds and storeFaultKinds.
var injectors = map[string]injector{
	"agent killed": func(in *injection) (func() error, string, error) {
		return nil, "", in.cluster.signalAgent(in.fault.Node, (*lab.Node).Kill9)
	},
	"agent frozen": func(in *injection) (func() error, string, error) { return in.freeze(in.selectAgent) },
	"parent killed": func(in *injection) (func() error, string, error) {
		return in.restartAgent, "", in.cluster.Supervisor(in.fault.Node).Kill9()
	},
	"parent frozen": func(in *injection) (func() error, string, error) { return in.freeze(in.selectSupervisor) },
	"both killed":   injectBothKilled,
	"both frozen": func(in *injection) (func() error, string, error) {
		return in.freeze(in.selectSupervisor, in.selectAgent)
	},
	"all frozen": func(in *injection) (func() error, string, error) {
		return in.node().ThawAll, "", in.node().FreezeAll()
	},
	"machine paused": func(in *injection) (func() error, string, error) {
		return in.node().Resume, "", in.node().Pause()
	},
	"starved":        injectStarvation,
	"agent upgraded": injectUpgrade,
	"agent stopped": func(in *injection) (func() error, string, error) {
		return in.restartAgent, "", in.cluster.Supervisor(in.fault.Node).Signal(unix.SIGTERM)
	},
	"power cut": func(in *injection) (func() error, string, error) {
		in.cluster.poweredOff[in.fault.Node] = true
		return func() error { return errors.Join(in.cluster.restorePower(in.fault.Node), in.restartAgent()) }, "", in.node().PowerCut()
	},
	"disk full": injectDiskFull,

	"service killed": func(in *injection) (func() error, string, error) {
		return nil, "", in.cluster.signalService(in.fault.Node, (*lab.Node).Kill9)
	},
	"service frozen": func(in *injection) (func() error, string, error) { return in.freeze(in.selectByCommand("testservice")) },
	"service hangs":  injectServiceHang,
	"exclusive killed": func(in *injection) (func() error, string, error) {
		return nil, "", in.selectByCommand(exclusiveArg)((*lab.Node).Kill9)
	},
	"exclusive frozen": func(in *injection) (func() error, string, error) { return in.freeze(in.selectByCommand(exclusiveArg)) },
	"refuses to stop":  injectIgnoredStop,

	"cable pulled": func(in *injection) (func() error, string, error) {
		return func() error { return in.node().CableIn() }, "", in.node().CableOut()
	},
	"silenced": func(in *injection) (func() error, string, error) {
		return func() error { return in.node().Unsilence() }, "", in.node().Silence()
	},
	"switch outage": injectSwitchOutage,
	"cut from peers": func(in *injection) (func() error, string, error) {
		return in.reconnect, "", in.cluster.Lab.IsolateFromPeers(in.fault.Node)
	},
	"cannot reach peers": func(in *injection) (func() error, string, error) {
		return in.reconnect, "", in.cluster.Lab.IsolateOutgoing(in.fault.Node)
	},
	"cannot hear peers": func(in *injection) (func() error, string, error) {
		return in.reconnect, "", in.cluster.Lab.IsolateIncoming(in.fault.Node)
	},
	"cut from one peer": func(in *injection) (func() error, string, error) {
		peers := in.peers()
		peer := peers[in.fault.Variant%len(peers)]
		return in.reconnect, peer, in.cluster.Lab.Partition(in.fault.Node, peer)
	},
	"frames lost": func(in *injection) (func() error, string, error) {
		percent := 5 + in.fault.Variant%60
		return func() error { return in.cluster.Lab.Loss(in.fault.Node, 0) }, fmt.Sprintf("%d %%", percent), in.cluster.Lab.Loss(in.fault.Node, percent)
	},
	"frames delayed": func(in *injection) (func() error, string, error) {
		d := time.Duration(1+in.fault.Variant%100) * time.Millisecond
		return in.disturbLinks(lab.Disturbance{Delay: d, Jitter: time.Duration(in.fault.Variant/100) * 5 * time.Millisecond})
	},
	"frames doubled": func(in *injection) (func() error, string, error) {
		return in.disturbLinks(lab.Disturbance{Duplicate: 10 + in.fault.Variant%80})
	},
	"frames reordered": func(in *injection) (func() error, string, error) {
		return in.disturbLinks(lab.Disturbance{Reorder: 5 + in.fault.Variant%50, ReorderDelay: time.Duration(5+in.fault.Variant/10) * time.Millisecond})
	},
	"frames spoiled": func(in *injection) (func() error, string, error) {
		return in.disturbLinks(lab.Disturbance{Delay: time.Duration(in.fault.Variant%20) * time.Millisecond, Jitter: 20 * time.Millisecond,
			Loss: in.fault.Variant % 30, Duplicate: 10, Reorder: 10})
	},
	"packet filter flushed": func(in *injection) (func() error, string, error) {
		ctx, cancel := context.WithTimeout(in.ctx, 5*time.Second)
		defer cancel()
		out, err := in.node().Command(ctx, "nft", "flush", "ruleset").CombinedOutput()
		return nil, string(out), err
	},
	"address removed": func(in *injection) (func() error, string, error) {
		vip := in.cluster.VIP
		if in.fault.Role == RoleExclusiveOwner {
			vip = in.cluster.Lab.VIP(1)
		}
		return nil, "", in.node().DelAddr(netip.PrefixFrom(vip.Addr(), 32))
	},

	"leader moves":          func(in *injection) (func() error, string, error) { return in.freeze(in.selectAgent) },
	"group moved":           injectSwitchover,
	"drained":               injectDrain,
	"configuration applied": injectConfigChange,

	"store slow": func(in *injection) (func() error, string, error) {
		// The longer delays exceed the timeout of a request, so that writes take effect after their sender has given up.
		delay := maxFaultDuration[in.plan.Timing] / 2 * time.Duration(in.fault.Variant+1) / 1000
		return in.disturbStore(storetest.Fault{Delay: delay}), formatMillis(delay), nil
	},
	"store resets connections": func(in *injection) (func() error, string, error) {
		return in.disturbStore(storetest.Fault{Unreachable: true}), "", nil
	},
	"store unreachable": func(in *injection) (func() error, string, error) {
		return in.disturbStore(storetest.Fault{Hang: true}), "", nil
	},
	"store loses responses": func(in *injection) (func() error, string, error) {
		return in.disturbStore(storetest.Fault{LoseResponses: true}), "", nil
	},
}

// disturbStore starts a fault of the witness store, and returns the function that ends it.
func (in *injection) disturbStore(fault storetest.Fault) (undo func() error) {
	affected := []string{in.fault.Node}
	if in.fault.Role == RoleWitness {
		affected = members
	}
	in.cluster.setStoreFault(fault, affected...)
	return func() error {
		in.cluster.setStoreFault(storetest.Fault{}, affected...)
		return nil
	}
}

func (in *injection) peers() (out []string) {
	for _, n := range Nodes {
		if n != in.fault.Node {
			out = append(out, n)
		}
	}
	return out
}

func (in *injection) reconnect() error { return in.cluster.Lab.Reconnect(in.fault.Node) }

// disturbLinks degrades the traffic between the target node and its peers.
func (in *injection) disturbLinks(d lab.Disturbance) (func() error, string, error) {
	note := fmt.Sprintf("delay %s + up to %s, %d %% lost, %d %% doubled, %d %% late", formatMillis(d.Delay), formatMillis(d.Jitter), d.Loss,
		d.Duplicate, d.Reorder)
	return func() error { return in.cluster.Lab.DisturbNode(in.fault.Node, lab.Disturbance{}) }, note, in.cluster.Lab.DisturbNode(in.fault.Node, d)
}

// restartAgent starts had on the target node if it has exited.
func (in *injection) restartAgent() error {
	if _, gone := in.cluster.exitStatus(in.fault.Node); !gone {
		return nil // It is still shutting down. restartExitedAgents starts it later.
	}
	return in.cluster.startInstalledAgent(in.fault.Node)
}

// A processSelector finds a process on the target node and calls do with its ID.
type processSelector func(do func(*lab.Node, int) error) error

func (in *injection) selectAgent(do func(*lab.Node, int) error) error {
	return in.cluster.signalAgent(in.fault.Node, do)
}

func (in *injection) selectSupervisor(do func(*lab.Node, int) error) error {
	return do(in.node(), in.cluster.Supervisor(in.fault.Node).PID())
}

// selectByCommand selects a process by a part of its command line. It ignores a shell that is about to
// execute the command.
func (in *injection) selectByCommand(part string) processSelector {
	return func(do func(*lab.Node, int) error) error {
		for _, pid := range in.node().PIDs() {
			line, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "cmdline"))
			if err == nil && bytes.Contains(line, []byte(part)) && !bytes.HasPrefix(line, []byte("/bin/sh")) {
				return do(in.node(), pid)
			}
		}
		return fmt.Errorf("%s does not run on %s", strings.Trim(part, "\x00"), in.fault.Node)
	}
}

// exclusiveArg identifies the exclusive service in /proc/PID/cmdline.
const exclusiveArg = "\x00exclusive\x00"

// freeze stops the selected processes. The undo function resumes them by ID, because they may have been
// replaced by then.
func (in *injection) freeze(selectors ...processSelector) (func() error, string, error) {
	var pids []int
	var errs []error
	for _, selectProcess := range selectors {
		errs = append(errs, selectProcess(func(n *lab.Node, pid int) error {
			pids = append(pids, pid)
			return n.Freeze(pid)
		}))
	}
	return func() error {
		var errs []error
		for _, pid := range pids {
			if err := in.node().Thaw(pid); err != nil && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}, "", errors.Join(errs...)
}

// injectSwitchOutage drops the packets of all nodes, so that every lease can expire while no node can take over.
func injectSwitchOutage(in *injection) (func() error, string, error) {
	forAllNodes := func(do func(*lab.Node, ...int) error) (err error) {
		for _, name := range Nodes {
			err = errors.Join(err, do(in.cluster.Lab.Node(name)))
		}
		return err
	}
	return func() error { return forAllNodes((*lab.Node).Unsilence) }, "", forAllNodes((*lab.Node).Silence)
}

func injectBothKilled(in *injection) (func() error, string, error) {
	parent := in.cluster.Supervisor(in.fault.Node)
	if err := parent.Freeze(); err != nil { // This keeps the supervisor from restarting the agent.
		return nil, "", err
	}
	return in.restartAgent, "", errors.Join(in.cluster.signalAgent(in.fault.Node, (*lab.Node).Kill9), parent.Kill9())
}

// injectStarvation stops all processes of the node for most of the time, as an overloaded hypervisor does.
func injectStarvation(in *injection) (func() error, string, error) {
	o := lab.StarveOptions{Percent: 60 + in.fault.Variant%39, Period: time.Duration(20+in.fault.Variant/2) * time.Millisecond}
	return in.node().StopStarving, fmt.Sprintf("%d %% of %s", o.Percent, formatMillis(o.Period)), in.node().Starve(o)
}

// injectUpgrade switches to the other build of had, as a package upgrade does. If another fault has frozen
// the agent, the restart is deferred.
func injectUpgrade(in *injection) (func() error, string, error) {
	p := in.cluster.Supervisor(in.fault.Node)
	if err := p.Signal(unix.SIGUSR1); err != nil {
		return nil, "", err
	}
	in.cluster.runsNextVersion[in.fault.Node] = !in.cluster.runsNextVersion[in.fault.Node]
	select {
	case <-p.Done():
		return nil, "", in.cluster.startInstalledAgent(in.fault.Node)
	case <-time.After(time.Second):
		return in.restartAgent, "it ends late", nil
	}
}

// injectDiskFull fills the node's disk and generates Raft writes, so that the node runs into the full disk.
func injectDiskFull(in *injection) (func() error, string, error) {
	if err := in.node().FillDisk(); err != nil {
		return nil, "", err
	}
	end := time.Now().Add(in.fault.Duration)
	in.runInBackground(func() string {
		n := 0
		for ; time.Now().Before(end) && in.ctx.Err() == nil; n++ {
			// The request is allowed to fail.
			_, _ = in.cluster.sendRequest(in.ctx, api.TokenRequest{TTL: time.Minute + time.Duration(n)*time.Second})
			time.Sleep(50 * time.Millisecond)
		}
		return fmt.Sprintf("%d writes", n)
	})
	return func() error { return errors.Join(in.node().FreeDisk(), in.restartAgent()) }, "", nil
}

// injectServiceHang makes the service accept connections without responding. A process that replaces it is
// not affected.
func injectServiceHang(in *injection) (func() error, string, error) {
	hung := 0
	err := in.selectByCommand("testservice")(func(n *lab.Node, pid int) error {
		hung = pid
		return n.Signal(pid, unix.SIGUSR1)
	})
	return func() error {
		if err := in.node().Signal(hung, unix.SIGUSR2); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
		return nil
	}, "", err
}

// injectIgnoredStop moves the exclusive group while its service ignores SIGTERM, so that had must kill it.
func injectIgnoredStop(in *injection) (func() error, string, error) {
	if err := os.WriteFile(in.cluster.ignoreStopFile(in.fault.Node), nil, 0o644); err != nil {
		return nil, "", err
	}
	in.sendInBackground(api.MoveRequest{Group: exclusiveGroup, Node: OtherMember(in.fault.Node)})
	return func() error { return os.Remove(in.cluster.ignoreStopFile(in.fault.Node)) }, "", nil
}

// sendInBackground sends a request without delaying the other fault, which may have left the cluster without
// a leader.
func (in *injection) sendInBackground(w api.Request) {
	in.runInBackground(func() string {
		if _, err := in.cluster.sendRequest(in.ctx, w); err != nil {
			return "refused: " + err.Error()
		}
		return ""
	})
}

func injectSwitchover(in *injection) (func() error, string, error) {
	group := Group
	if in.fault.Role == RoleExclusiveOwner {
		group = exclusiveGroup
	}
	in.sendInBackground(api.MoveRequest{Group: group, Node: OtherMember(in.fault.Node)})
	return nil, "", nil
}

func injectDrain(in *injection) (func() error, string, error) {
	in.sendInBackground(api.DrainRequest{Node: in.fault.Node})
	return func() error {
		_, err := in.cluster.sendRequest(in.ctx, api.ResumeRequest{Node: in.fault.Node})
		return err // If there is no leader now, waitConverged resumes the node.
	}, "", nil
}

// injectConfigChange changes the timing profile, the kernel lease or both. None of these restarts a service.
func injectConfigChange(in *injection) (func() error, string, error) {
	p := in.plan
	const (
		timingOnly = 0
		layerOnly  = 1
	)
	change := in.fault.Variant % 3
	if change != layerOnly {
		p.Timing = map[string]string{"standard": "lan", "lan": "fast", "fast": "standard"}[p.Timing]
	}
	if change != timingOnly {
		p.Layer = map[string]string{"gate": "address", "address": "gate"}[p.Layer]
	}
	text := in.cluster.configFor(p)
	in.cluster.appliedPlan = Plan{} // The request may or may not succeed, so the next round must apply its own configuration.
	in.runInBackground(func() string {
		if _, err := in.cluster.sendRequest(in.ctx, api.ApplyRequest{Config: text, File: "cluster.toml"}); err != nil {
			return "refused: " + err.Error()
		}
		return "to " + p.Timing + " " + p.Layer
	})
	return nil, "", nil
}
