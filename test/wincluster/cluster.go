package wincluster

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// ServicePort is the HTTP port of the test service.
	ServicePort = 8080
	// PollInterval is the time between two requests of a [Client]. More requests would overload wine on a busy
	// machine, and the probe would fail.
	PollInterval = 200 * time.Millisecond
)

// A Host is a Windows machine with its own addresses, processes and service control manager.
type Host interface {
	// Run runs a program and returns its combined output.
	Run(program string, args ...string) (string, error)
	// Processes lists the running processes, oldest first.
	Processes() ([]Process, error)
	Kill(pid int) error
	// Freeze suspends all threads of a process.
	Freeze(pid int) error
	// PowerCut stops the machine without a shutdown.
	PowerCut() error
	// Boot starts the machine after a power cut, and the service had.
	Boot() error
}

// A Process is a process on a [Host].
type Process struct {
	PID         int
	CommandLine string
}

// A Client requests the test service every [PollInterval], from outside the cluster.
type Client interface {
	// Responses returns all successful requests so far, oldest first.
	Responses() []Response
}

// A Response is a successful request.
type Response struct {
	Start, End time.Time
	Instance   string // identifies the process of the test service that responded
}

// A Node is a host in its role as a cluster node.
type Node struct {
	Host
	Name   string
	Addr   netip.Addr
	Client Client // requests the test service at Addr
}

// A Cluster consists of two members and a witness.
type Cluster struct {
	Members [2]*Node
	Witness *Node
	VIP     netip.Prefix
	Client  Client // requests the test service at VIP
	// Dir contains had.exe, hactl.exe and testservice.exe. It has the same path in the test and on all hosts.
	Dir string
	// HasRecoveryActions is true if the service control manager restarts a crashed service. Wine does not.
	HasRecoveryActions bool
}

func (c *Cluster) nodes() []*Node { return []*Node{c.Members[0], c.Members[1], c.Witness} }

func (c *Cluster) had(n *Node, args ...string) (string, error) {
	return n.Run(filepath.Join(c.Dir, "had.exe"), args...)
}

func (c *Cluster) hactl(n *Node, args ...string) (string, error) {
	return n.Run(filepath.Join(c.Dir, "hactl.exe"), args...)
}

// clusterTOML uses the default timing and the default settings of the probe. The high restart threshold makes
// the result of each fault independent of the earlier faults.
const clusterTOML = `name = "windows"
nodes = [%q, %q]
witnesses = [%q]

[[group]]
name = "web"

[[group.resource]]
name = "service"
type = "windows-service"
unit = "web"
restart_threshold = 100
probe = [{ type = "http", url = "http://127.0.0.1:%d/" }]

[[group.resource]]
name = "vip"
type = "address"
address = "%s"
`

var joinToken = regexp.MustCompile(`had2\.\S+`)

// Join joins the hosts into a cluster without groups, and installs the test service.
func (c *Cluster) Join(t *testing.T) {
	must := func(out string, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	first := c.Members[0]
	for _, n := range c.nodes() {
		role := "member"
		if n == c.Witness {
			role = "witness"
		}
		command := []string{"init", "--cluster", "windows"}
		if n != first {
			token := joinToken.FindString(must(c.hactl(first, "token", "--role", role)))
			command = []string{"join", first.Addr.String(), "--token", token}
		}
		must(c.hactl(n, append(command, "--name", n.Name, "--address", n.Addr.String(), "--role", role)...))
		must(n.Run("sc", "create", "web", "binPath=", fmt.Sprintf("%s -service -name %s -listen :%d",
			filepath.Join(c.Dir, "testservice.exe"), n.Name, ServicePort)))
		must(c.had(n, "install", "--now"))
	}
}

// Form joins the hosts into a cluster and configures a group with the VIP and the test service.
func (c *Cluster) Form(t *testing.T) {
	c.Join(t)
	first := c.Members[0]
	file := filepath.Join(c.Dir, "cluster.toml")
	text := fmt.Sprintf(clusterTOML, first.Name, c.Members[1].Name, c.Witness.Name, ServicePort, c.VIP)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := c.hactl(first, "config", "apply", file); err != nil {
		t.Fatal(err)
	}
}

// status is the part of `hactl status` that the test reads.
type status struct {
	Node   string
	Quorum struct{ Alive int }
	Groups []struct {
		Owner    string
		State    string
		Standbys []struct{ Ready bool }
	}
}

// readyOwner returns the owner of the group if, in the view of n, all nodes are alive, the group is online and
// the standby is ready. Otherwise it returns nil.
func (c *Cluster) readyOwner(n *Node) *Node {
	out, _ := c.hactl(n, "-o", "json", "status") // The exit code is not 0 while the cluster is degraded.
	var s status
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&s); err != nil {
		return nil
	}
	if s.Node != n.Name || s.Quorum.Alive < len(c.nodes()) || len(s.Groups) == 0 {
		return nil
	}
	g := s.Groups[0]
	if g.State != "online" || len(g.Standbys) != 1 || !g.Standbys[0].Ready {
		return nil
	}
	for _, member := range c.Members {
		if member.Name == g.Owner {
			return member
		}
	}
	return nil
}

// WaitReady waits until the cluster can tolerate a fault, and returns the owner of the group.
func (c *Cluster) WaitReady(t *testing.T) *Node {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		// Other nodes consider a killed agent alive until its lease expires, so the owner has to agree.
		if owner := c.readyOwner(c.Witness); owner != nil && c.readyOwner(owner) == owner {
			return owner
		}
	}
	out, _ := c.hactl(c.Witness, "status")
	t.Fatalf("the cluster is not ready:\n%s", out)
	return nil
}

// A serviceRun is an interval in which one process of the test service is known to have been running.
type serviceRun struct {
	node         *Node
	instance     string
	began, ended time.Time
}

// serviceRuns returns all observed runs of the test service, oldest first.
func (c *Cluster) serviceRuns() (all []serviceRun) {
	for _, n := range c.nodes() {
		runs := map[string]*serviceRun{}
		for _, r := range n.Client.Responses() {
			if runs[r.Instance] == nil {
				runs[r.Instance] = &serviceRun{node: n, instance: r.Instance, began: r.End}
			}
			runs[r.Instance].ended = r.Start
		}
		for _, run := range runs {
			all = append(all, *run)
		}
	}
	slices.SortFunc(all, func(a, b serviceRun) int { return a.began.Compare(b.began) })
	return all
}
