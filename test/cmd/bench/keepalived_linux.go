package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// keepalived runs on the two members. VRRP has no quorum, so the third node is idle. Both members have the
// same priority, so a returning node does not take the VIP back. It is the highest that a backup can have, because a backup
// waits (256 - priority) / 256 intervals before it takes over (Skew_Time in RFC 5798).
type keepalived struct {
	baseSystem
	globalDefs   string        // additional lines for global_defs
	interval     string        // advert_int, in seconds
	trackProcess bool          // whether to use vrrp_track_process for the service
	checkTimeout string        // timeout of the check script's request, in seconds
	reactionTime time.Duration // the VRRP master down interval plus a margin

	procs     map[string]*lab.Proc
	logOffset map[string]int64 // by node: where the output of the current process starts in the log
}

// newKeepalived returns the constructor for one of three configurations. The default follows the examples in
// keepalived's manual. The fast one is tuned as an administrator might tune it. The extreme one uses the
// smallest interval and real-time priority.
func newKeepalived(name string) func(string) System {
	return func(bin string) System {
		k := &keepalived{baseSystem: baseSystem{bin: bin}, interval: "1", checkTimeout: "1", reactionTime: 4500 * time.Millisecond}
		switch name {
		case KeepalivedFast:
			k.interval = "0.1"
		case KeepalivedExtreme:
			k.interval = "0.01"
			k.globalDefs = "  vrrp_rt_priority 50\n  vrrp_no_swap\n"
		}
		if name != KeepalivedDefault {
			k.trackProcess = true
			k.checkTimeout = "0.2"
			k.reactionTime = 1500 * time.Millisecond
			k.globalDefs += "  vrrp_version 3\n" // Intervals below one second need VRRP version 3.
		}
		return k
	}
}

func (k *keepalived) MaxReactionTime() time.Duration { return k.reactionTime }

// config returns the keepalived.conf of a node.
func (k *keepalived) config(node string) string {
	trackDefinition, trackReference := "", ""
	if k.trackProcess {
		trackDefinition = fmt.Sprintf("vrrp_track_process service {\n  process %s\n  weight 0\n}\n",
			filepath.Base(k.servicePath(node)))
		trackReference = "  track_process {\n    service\n  }\n"
	}
	return fmt.Sprintf(`global_defs {
  router_id %[1]s
  script_user root
  enable_script_security
  vrrp_higher_prio_send_advert true
  vrrp_garp_master_refresh 5
%[2]s}
vrrp_script answers {
  script "/usr/bin/curl -sf -o /dev/null -m %[3]s http://127.0.0.1:%[4]d/"
  interval 1
  timeout 1
  fall 1
  rise 1
}
%[5]svrrp_instance web {
  state BACKUP
  interface eth0
  virtual_router_id 51
  priority 254
  advert_int %[6]s
  virtual_ipaddress {
    %[7]s
  }
  track_script {
    answers
  }
%[8]s}
`, node, k.globalDefs, k.checkTimeout, e2e.Port, trackDefinition, k.interval, k.testbed.VIP, trackReference)
}

func (k *keepalived) Start(ctx context.Context) (*Testbed, error) {
	k.procs = map[string]*lab.Proc{}
	k.logOffset = map[string]int64{}
	if err := k.createLab(ctx); err != nil {
		return nil, err
	}
	for _, node := range members {
		n := k.testbed.Lab.Node(node)
		if err := os.WriteFile(n.Path("etc", "keepalived.conf"), []byte(k.config(node)), 0o644); err != nil {
			return nil, err
		}
		if err := k.startNode(node); err != nil {
			return nil, err
		}
	}
	if err := k.WaitReady(ctx); err != nil {
		return nil, err
	}
	return k.testbed, k.testbed.startInstruments()
}

// startNode starts the service and keepalived on a member.
func (k *keepalived) startNode(node string) error {
	n := k.testbed.Lab.Node(node)
	if err := k.startService(node); err != nil {
		return err
	}
	if st, err := os.Stat(n.Path("log", "keepalived.log")); err == nil {
		k.logOffset[node] = st.Size()
	}
	// The kernel sends process events only in the host's network namespace, so keepalived starts there. With
	// --namespace it enters the node's namespace before it touches an interface, which protects the host's
	// network.
	p, err := n.StartOutside(lab.ProcOptions{Name: "keepalived", Args: []string{"keepalived",
		"--dont-fork", "--log-console", "--log-detail", "--vrrp", "--namespace", filepath.Base(n.NetNS()),
		"--use-file", n.Path("etc", "keepalived.conf"), "--pid", n.Path("run", "keepalived.pid"), "--vrrp_pid",
		n.Path("run", "vrrp.pid")}})
	k.procs[node] = p
	return err
}

// vrrpState returns the last state that keepalived has logged on a node: MASTER, BACKUP, FAULT or "" for
// none.
func (k *keepalived) vrrpState(node string) string {
	text, err := os.ReadFile(k.testbed.Lab.Node(node).Path("log", "keepalived.log"))
	if err != nil || int64(len(text)) < k.logOffset[node] {
		return ""
	}
	const mark = "Entering "
	text = text[k.logOffset[node]:]
	i := bytes.LastIndex(text, []byte(mark))
	if i < 0 {
		return ""
	}
	word, _, _ := strings.Cut(string(text[i+len(mark):]), " ")
	return word
}

func (k *keepalived) WaitReady(ctx context.Context) error {
	reason := ""
	err := poll(ctx, readyTimeout, func() bool {
		states := map[string]string{}
		for _, node := range members {
			if end, _ := k.procs[node].State(); end != "" {
				reason = "keepalived on " + node + " ended: " + end
				return false
			}
			states[node] = k.vrrpState(node)
		}
		owner, err := k.Owner(ctx)
		if err != nil {
			reason = fmt.Sprintf("%v, states %v", err, states)
			return false
		}
		reason = fmt.Sprintf("%s has the address, states %v", owner, states)
		return states[owner] == "MASTER" && states[e2e.OtherMember(owner)] == "BACKUP"
	})
	if err != nil {
		return fmt.Errorf("it is not ready: %s: %w%s", reason, err, k.logTails())
	}
	return nil
}

func (k *keepalived) daemons(node string) []int { return k.findProcesses(node, "keepalived") }

func (k *keepalived) Inject(_ context.Context, scenario, owner string) error {
	switch scenario {
	case Switchover:
		return k.procs[owner].Signal(unix.SIGTERM)
	case DaemonsKilled:
		return k.signalAll(owner, k.daemons(owner), (*lab.Node).Kill9)
	case DaemonsFrozen:
		return k.signalAll(owner, k.daemons(owner), (*lab.Node).Freeze)
	}
	return k.injectCommonFault(scenario, owner)
}

func (k *keepalived) Repair(_ context.Context, scenario, owner string) error {
	n := k.testbed.Lab.Node(owner)
	switch scenario {
	case Switchover:
		select {
		case <-k.procs[owner].Done():
		case <-time.After(10 * time.Second):
			return errors.New("keepalived does not end")
		}
		return k.startNode(owner)
	case DaemonsKilled: // Reboot the node to remove what the daemons left behind.
		if err := n.PowerCut(); err != nil {
			return err
		}
		fallthrough
	case PowerCut:
		if err := n.PowerOn(); err != nil {
			return err
		}
		return k.startNode(owner)
	case DaemonsFrozen:
		pids := k.daemons(owner)
		slices.Reverse(pids)
		return k.signalAll(owner, pids, (*lab.Node).Thaw)
	case ServiceKilled:
		return k.startService(owner)
	case ServiceFrozen:
		return k.signalAll(owner, k.findProcesses(owner, k.servicePath(owner)), (*lab.Node).Thaw)
	}
	return k.testbed.repairNetwork(owner)
}

// Close removes the lab. It also removes the directories that keepalived leaves behind for network namespaces
// that no longer exist, including those of killed benchmarks.
func (k *keepalived) Close() error {
	err := k.baseSystem.Close()
	dirs, _ := filepath.Glob("/run/keepalived/had-*-*")
	for _, f := range dirs {
		if _, e := os.Stat(filepath.Join("/run/netns", filepath.Base(f))); errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, os.RemoveAll(f))
		}
	}
	return err
}
