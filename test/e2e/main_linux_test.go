//go:build integration

package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/test/lab"
)

var (
	repeatFlag  = flag.Int("e2e.n", 1, "number of times to run each scenario")
	onlyFlag    = flag.String("e2e.only", "", "comma-separated names of the scenarios to run")
	timingFlag  = flag.String("e2e.timing", "lan", "comma-separated timing profiles")
	serviceFlag = flag.String("e2e.service", "test", "service to run: test or tomcat")
	binFlag     = flag.String("e2e.bin", "",
		"take had, hactl and testservice from this directory instead of building them")
	keepFlag = flag.String("e2e.keep", "", "save the agents' logs in this directory")
)

func TestMain(m *testing.M) {
	if code, done, err := lab.Reexec(); done {
		os.Exit(code)
	} else if err != nil {
		fmt.Println("needs root or user namespaces:", err)
	}
	code := m.Run()
	if tempBinDir != "" {
		os.RemoveAll(tempBinDir)
	}
	os.Exit(code)
}

// buildPrograms returns the directory with the programs under test. It builds them only once, because linking
// takes longer than starting a cluster.
var (
	tempBinDir    string
	buildPrograms = sync.OnceValues(func() (dir string, err error) {
		if *binFlag != "" {
			return *binFlag, nil
		}
		if tempBinDir, err = os.MkdirTemp("", "had-programs-"); err != nil {
			return "", err
		}
		return tempBinDir, lab.Build(context.Background(), tempBinDir, "hacluster/cmd/had",
			"hacluster/cmd/hactl", lab.TestService)
	})
)

// startTestCluster starts a cluster that is removed when the test ends.
func startTestCluster(t *testing.T, o Options) (*Cluster, context.Context) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(20+10**repeatFlag)*time.Minute)
	t.Cleanup(cancel)
	if o.Log == nil {
		o.Log = t.Logf
	}
	var err error
	if o.Bin == "" {
		if o.Bin, err = buildPrograms(); err != nil {
			t.Fatal(err)
		}
	}
	c, err := StartCluster(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, node := range Nodes {
			c.reportAgentLog(t, node)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c, ctx
}

// reportAgentLog saves a node's log if -e2e.keep is set, and prints its end if the test has failed.
func (c *Cluster) reportAgentLog(t *testing.T, node string) {
	supervisor := c.Supervisor(node)
	if supervisor == nil {
		return
	}
	text, _ := os.ReadFile(supervisor.Log)
	if *keepFlag != "" {
		name := strings.ReplaceAll(t.Name(), "/", "-") + "-" + node + ".log"
		if err := os.WriteFile(filepath.Join(*keepFlag, name), text, 0o644); err != nil {
			t.Error(err)
		}
	}
	if t.Failed() {
		lines := strings.Split(string(text), "\n")
		t.Logf("--- had on %s\n%s", node, strings.Join(lines[max(0, len(lines)-60):], "\n"))
	}
}

// startSystemdTestCluster starts a cluster of systemd nodes that is removed when the test ends. It skips the
// test if the host cannot boot such nodes.
func startSystemdTestCluster(t *testing.T, o Options) (*Cluster, context.Context) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	tree, treeFlag := lab.BaseOptions{Packages: lab.ServicePackages}, "--services"
	if o.Automation {
		tree, treeFlag = lab.BaseOptions{Packages: lab.AutomationPackages}, "--automation"
	}
	if o.Containers {
		tree, treeFlag = lab.BaseOptions{Packages: lab.ContainerPackages}, "--containers"
	}
	dir, made, err := lab.BasePath(tree)
	if err != nil {
		t.Skip("needs a Debian host: ", err)
	}
	if !made {
		t.Skip("needs a base tree in ", dir, ": go run ./test/cmd/labctl base ", treeFlag)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	t.Cleanup(cancel)
	if dir, err = lab.SystemdBase(ctx, tree); err != nil {
		t.Fatal(err)
	}
	// With a request every 5 ms, a Tomcat that shares two slow processors with other clusters would never
	// catch up.
	o.Log, o.RequestInterval = t.Logf, 20*time.Millisecond
	if o.Package == "" && o.Bin == "" {
		if o.Bin, err = buildPrograms(); err != nil {
			t.Fatal(err)
		}
	}
	c, err := StartSystemdCluster(ctx, dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			for _, n := range c.nodeNames {
				text, err := c.Journal(context.Background(), n)
				lines := strings.Split(text, "\n")
				t.Logf("--- had on %s (%v)\n%s", n, err, strings.Join(lines[max(0, len(lines)-80):], "\n"))
			}
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c, ctx
}
