package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/app/appdata"
	"hacluster/internal/app/installation"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/manage/protect"
	"hacluster/resources"
)

const configWithApache = `name = "prod"
[[group]]
name = "web"
[[group.resource]]
name = "apache"
type = "systemd"
unit = "apache2.service"
`

// inspectTestService knows a Tomcat with one application, a forum with data, an Apache, a container and a stopped service.
func inspectTestService(t *testing.T, unit string) (protect.Machine, error) {
	s := protect.Service{Unit: unit + ".service", Kind: resources.KindSystemd}
	var data appdata.Result
	var connections []protect.Connection
	switch unit {
	case "forum":
		connections = []protect.Connection{{Unit: s.Unit, Remote: netip.MustParseAddrPort("192.0.2.20:5432")}}
		data.Directories = []appdata.Directory{{Path: "/srv/uploads", Example: "a.png"},
			{Path: "/var/lib/tomcat10/webapps/idm/thumbs", IsUnpacked: true}}
	case "tomcat10":
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/idm/" && r.URL.Path != "/idm/health" {
				http.NotFound(w, r)
			}
		}))
		t.Cleanup(server.Close)
		port := netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
		s.Kind, s.Listeners = resources.KindTomcat, []netip.AddrPort{netip.AddrPortFrom(netip.IPv6Unspecified(), port)}
		s.Tomcat.Contexts = []tomcatlint.Context{{Path: "/idm"}}
	case "apache2":
	case "container":
		s.Delegate = "docker run"
	case "stopped":
		return protect.Machine{}, &protect.UnitError{Unit: s.Unit, Err: protect.ErrNotRunning}
	default:
		return protect.Machine{}, &protect.UnitError{Unit: s.Unit, Err: protect.ErrNotInstalled}
	}
	return protect.Machine{Services: []protect.Service{s}, Connections: func() []protect.Connection { return connections },
		Networks:   []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("fe80::/64")},
		SearchData: func(context.Context, []appdata.Service, []string) appdata.Result { return data }}, nil
}

// newProtectBackend returns a cluster with the configuration configWithApache. hactl runs on its second member.
func newProtectBackend() *apitest.Backend {
	backend := healthyBackend()
	backend.ConfigText = configWithApache
	var version uint64
	backend.Update(func(st *api.Status) {
		st.Node = st.Nodes[1].Name
		version = st.Config
	})
	backend.OnWrite = func(_ *apitest.Backend, req api.Request) (api.Reply, error) {
		return api.Reply{Message: "applied", Version: version, Effects: []string{"an effect that the leader predicts"}}, nil
	}
	return backend
}

// runProtect runs `hactl protect`. If answer is not empty, a user types it on a terminal.
func runProtect(t *testing.T, d *fixture, answer string, args ...string) int {
	inspect := func(_ context.Context, units []string, _ *url.URL) (protect.Machine, error) {
		return inspectTestService(t, units[0])
	}
	return runProtectWith(t, d, inspect, answer, args...)
}

// runProtectWith is like runProtect on the machine that inspect describes.
func runProtectWith(t *testing.T, d *fixture, inspect func(context.Context, []string, *url.URL) (protect.Machine, error), answer string,
	args ...string) int {
	e := d.env()
	e.In, e.Interactive = strings.NewReader(answer+"\n"), answer != ""
	e.Commands = []func(*env) *cli.Command{func(e *env) *cli.Command {
		return newProtectCommand(protectCmd{env: e, inspect: inspect})
	}}
	return e.run(testContext(t), append([]string{"protect"}, args...))
}

func committedConfigs(backend *apitest.Backend) (committed []api.ApplyRequest) {
	for _, req := range backend.Writes() {
		if apply, ok := req.(api.ApplyRequest); ok && !apply.DryRun {
			committed = append(committed, apply)
		}
	}
	return committed
}

func TestProtectAddsGroupAfterConfirmation(t *testing.T) {
	for _, c := range []struct {
		answer  string
		flag    string
		applies bool
	}{{"yes", "", true}, {"y", "", true}, {"no", "", false}, {"", "--yes", true}, {"", "", false}, {"", "--print", false}} {
		backend := newProtectBackend()
		d := newFixture(t, backend)
		code := runProtect(t, d, c.answer, strings.Fields("tomcat10 --address 10.0.0.5/24 "+c.flag)...)
		committed := committedConfigs(backend)
		if (len(committed) == 1) != c.applies || (code == exitOK) != (c.applies || c.flag == "--print") {
			t.Fatalf("%+v: exit code %d, applied %v\n%s", c, code, committed, d.Err)
		}
		if c.answer == "" && c.flag == "" && !strings.Contains(d.Err.String(), "--yes") {
			t.Errorf("without a terminal, the error does not name --yes: %s", d.Err)
		}
		if !c.applies {
			continue
		}
		req := committed[0]
		st, _ := backend.Status(t.Context())
		parsed, err := config.ParseCluster("", []byte(req.Config), config.Environment{})
		if err != nil || !strings.HasPrefix(req.Config, configWithApache) || parsed.Groups[1].PreferredOwners[0] != st.Node {
			t.Errorf("%v in:\n%s", err, req.Config)
		}
		if slices.Contains(req.DisableUnits, "tomcat10.service") == (runtime.GOOS == "windows") || req.IfVersion != st.Config {
			t.Errorf("disables %q if the version is %d", req.DisableUnits, req.IfVersion)
		}
	}
}

func TestProtectRefusesUnreachableMember(t *testing.T) {
	runWithFakeClock(t, "down", func(t *testing.T) {
		backend := newProtectBackend()
		backend.Update(func(st *api.Status) { st.Nodes[0].State = api.NodeDown })
		d := newPipeFixture(t, backend)
		code := runProtect(t, d, "", "apache2", "--address", "10.0.0.5/24", "--yes")
		if code != exitFailed || !strings.Contains(d.Err.String(), "unreachable") || len(backend.Writes()) > 0 {
			t.Errorf("exit code %d, requests %v\n%s", code, backend.Writes(), d.Err)
		}
	})
}

func TestProtectNamesThePortsOfAJoiningMember(t *testing.T) {
	runWithFakeClock(t, "joining", func(t *testing.T) {
		backend := newProtectBackend()
		backend.Update(func(st *api.Status) {
			st.Nodes[0].State = api.NodeJoining
			st.Nodes[0].Notes = []catalog.Message{catalog.New(catalog.NoteJoining, "node", st.Nodes[0].Name, "addresses", "10.0.0.2:7400")}
		})
		d := newPipeFixture(t, backend)
		code := runProtect(t, d, "", "apache2", "--address", "10.0.0.5/24", "--yes")
		if code != exitFailed || !strings.Contains(d.Err.String(), "10.0.0.2:7400") {
			t.Errorf("exit code %d\n%s", code, d.Err)
		}
	})
}

func TestProtectOutput(t *testing.T) {
	var got strings.Builder
	d := newFixture(t, newProtectBackend())
	for _, line := range []string{
		"tomcat10 --address 10.0.0.5/24",
		"tomcat10 --address 10.0.0.5/24 --standby hot --group idm --print",
		"tomcat10",
		"forum --address 10.0.0.5/24 --local-data /var/cache/forum",
		"forum --address 10.0.0.5/24 --shared-data uploads",
		"apache2 --address 10.0.0.5/24 --shared-data /srv/uploads",
		"container --address 10.0.0.5/24",
		"tomcat10 --address 10.0.1.5/24",
		"tomcat10 --address 10.0.1.5",
		"tomcat10 --address shop.example",
		"tomcat10 --address 10.0.0.0/24",
		"tomcat10 --address 10.0.0.5/24 --standby warm",
		"tomcat10 --address 10.0.0.5/24 --group web",
		"apache2 --address 10.0.0.5/24",
		"tomcat10 --address 10.0.0.5/24 --url app.example",
		"tomcat10 --address 10.0.0.5/24 --url https://admin:secret@app.example/",
		"tomcat10 --address 10.0.0.5/24 --url https://10.0.0.5/idm/",
	} {
		args := strings.Fields(line)
		code := runProtect(t, d, "", args...)
		got.WriteString(d.transcript(append([]string{"protect"}, args...), code))
	}
	output := got.String()
	for pattern, fixed := range map[string]string{
		`copy=\w+`: "copy=RANDOM", `\b\d{5}\b`: "18080",
		`From now on, .*\n`: "", // Only Windows prints this line.
		// Windows has no `hactl sync`.
		`Add other files in \[\[group.files]]\n`: "Add other files in\n                [[group.files]]. To copy a change, run `hactl sync`\n",
	} {
		output = regexp.MustCompile(pattern).ReplaceAllString(output, fixed)
	}
	checkGolden(t, "protect", output)
}

func TestProtectPrintsTheLinesForAnExistingGroup(t *testing.T) {
	const shop = `name = "prod"
[[group]]
name = "shop"
standby = "hot"
[[group.resource]]
name = "tomcat"
type = "tomcat"
unit = "tomcat@a.service"
run_on = "every-node"
[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.5/24"
`
	for place, rest := range map[string]string{
		"at the end of the file":                  "",
		`above the line [[group]] of group "web"`: strings.TrimPrefix(configWithApache, `name = "prod"`),
	} {
		backend := newProtectBackend()
		backend.ConfigText = shop + rest
		d := newFixture(t, backend)
		code := runProtect(t, d, "", "tomcat10", "--address", "10.0.0.5/24", "--yes")
		output := d.transcript(nil, code)
		if code != exitFailed || len(backend.Writes()) > 0 || !strings.Contains(strings.Join(strings.Fields(output), " "), place) {
			t.Fatalf("requests: %v, output:\n%s", backend.Writes(), output)
		}

		lines := regexp.MustCompile(`(?s)\[\[group\.resource]].*\n.*what to do`).FindString(output)
		edited := shop + lines[:strings.LastIndex(lines, "\n")+1] + rest
		c, err := config.ParseCluster("cluster.toml", []byte(edited), config.Environment{})
		if err != nil {
			t.Fatalf("%v\n%s", err, edited)
		}
		added := c.Groups[0].Resources[2]
		if added.Spec.Unit != "tomcat10.service" || added.RunOn != c.Groups[0].Resources[0].RunOn || len(added.Probes) == 0 {
			t.Errorf("the lines add %+v", added)
		}
	}
}

func TestProtectWaitsOnlyForTheNewGroup(t *testing.T) {
	backend := newProtectBackend()
	backend.Update(func(st *api.Status) {
		added := st.Groups[0]
		added.Name = "tomcat10"
		st.Groups[0].OutdatedOn = []string{st.Node}
		st.Groups = append(st.Groups, added)
	})
	d := newFixture(t, backend)
	code := runProtect(t, d, "", "tomcat10", "--address", "10.0.0.5/24", "--yes")
	if code != exitOK || !strings.Contains(d.Out.String(), "tomcat10 is online") {
		t.Errorf("exit code %d\n%s%s", code, d.Out, d.Err)
	}
}

func TestProtectNeedsRunningService(t *testing.T) {
	backend := newProtectBackend()
	d := newFixture(t, backend)
	for unit, want := range map[string]error{"stopped": protect.ErrNotRunning, "tomcat9": protect.ErrNotInstalled} {
		code := runProtect(t, d, "", unit, "--address", "10.0.0.5/24", "--yes")
		if code != exitFailed || !strings.Contains(d.Err.String(), want.Error()) || len(backend.Writes()) > 0 {
			t.Errorf("%s: exit code %d\n%s", unit, code, d.Err)
		}
	}
}

func TestProtectStopsBeforeItProposes(t *testing.T) {
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"tomcat10 --address 10.0.1.5/24 --yes", "10.0.0.0/24", exitFailed},
		{"container --address 10.0.0.5/24 --yes", "Docker or Podman", exitFailed},
		// These commands remain possible, because the leader accepts them, or the user edits the proposal.
		{"tomcat10 --address 10.0.0.5/32 --yes", "", exitOK},
		{"container --address 10.0.0.5/24 --standby hot --yes", "", exitOK},
		{"container --address 10.0.1.5/24 --print", "Networks without ARP", exitOK},
	} {
		backend := newProtectBackend()
		d := newFixture(t, backend)
		code := runProtect(t, d, "", strings.Fields(c.line)...)
		hasProposed := d.Out.String() != "" || len(backend.Writes()) > 0
		if code != c.code || !strings.Contains(d.Err.String(), c.want) || hasProposed != (c.code == exitOK) {
			t.Errorf("%s: exit code %d\n%s%s", c.line, code, d.Out, d.Err)
		}
	}
}

func TestProtectOnWitnessDoesNotAdviseAnInstallation(t *testing.T) {
	backend := newProtectBackend()
	backend.Update(func(st *api.Status) { st.Nodes[1].Role = cluster.RoleWitness })
	d := newFixture(t, backend)
	code := runProtect(t, d, "", "tomcat9", "--address", "10.0.0.5/24", "--yes")
	if code != exitFailed || !strings.Contains(d.Err.String(), "is a witness") {
		t.Errorf("exit code %d\n%s", code, d.Err)
	}
}

func TestProtectSaysWhenLoginsAreLost(t *testing.T) {
	for storage, keptBy := range map[installation.SessionStorage]cluster.Standby{
		installation.StorageUnknown: "", installation.StorageLocal: "",
		installation.StorageSaved: cluster.StandbyCold, installation.StorageReplicated: cluster.StandbyHot,
	} {
		for _, standby := range []cluster.Standby{cluster.StandbyCold, cluster.StandbyHot} {
			tomcat := protect.Resource{Service: protect.Service{Tomcat: tomcatlint.Tomcat{Sessions: storage}}}
			row := summarizeLogins(protect.Group{Request: protect.Request{Standby: standby}, Resources: []protect.Resource{tomcat, {}}})
			if strings.Contains(row, "lost at each move") == (standby == keptBy) {
				t.Errorf("storage %d, %s standby: %s", storage, standby, row)
			}
		}
	}
}

// The advice to start the service would be harmful on a cold standby.
func TestProtectOnStandbySaysAlreadyProtected(t *testing.T) {
	backend := newProtectBackend()
	backend.ConfigText = strings.Replace(configWithApache, "apache2", "stopped", 1)
	d := newFixture(t, backend)
	code := runProtect(t, d, "", "stopped", "--address", "10.0.0.5/24", "--yes")
	if code != exitFailed || !strings.Contains(d.Err.String(), "already protected") {
		t.Errorf("exit code %d\n%s", code, d.Err)
	}
}

func TestProtectRefusesAddressOfMember(t *testing.T) {
	backend := newProtectBackend()
	backend.Update(func(st *api.Status) { st.Nodes[0].Addresses = []string{"10.0.0.11:7400"} })
	d := newFixture(t, backend)
	code := runProtect(t, d, "", "tomcat10", "--address", "10.0.0.11/24", "--yes")
	if code != exitFailed || !strings.Contains(d.Err.String(), "--address") || len(backend.Writes()) > 0 {
		t.Errorf("exit code %d\n%s", code, d.Err)
	}
}

func TestProtectDoesNotReferToAFile(t *testing.T) {
	backend := newProtectBackend()
	backend.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
		return api.Reply{}, &api.Error{Code: api.CodeInvalid, Message: "the configuration is invalid", Hint: "correct the file",
			Details: []string{"cluster.toml:34: group.resource.address: the reason"}, Lines: []int{34}}
	}
	d := newFixture(t, backend)
	code := runProtect(t, d, "", "tomcat10", "--address", "10.0.0.5/24", "--yes")
	if got := d.Err.String(); code != exitFailed || !strings.Contains(got, "the reason") || regexp.MustCompile("file|toml").MatchString(got) {
		t.Errorf("exit code %d\n%s", code, got)
	}
}

func TestProtectWarnsOfAnotherPrefixLength(t *testing.T) {
	for length, warns := range map[string]bool{"16": true, "25": true, "24": false, "32": false} {
		d := newFixture(t, newProtectBackend())
		code := runProtect(t, d, "", "tomcat10", "--address", "10.0.0.5/"+length, "--print")
		if code != exitOK || strings.Contains(d.Err.String(), "10.0.0.0/24") != warns {
			t.Errorf("/%s: exit code %d\n%s", length, code, d.Err)
		}
	}
}

func TestValidateShowsTheRemedyThatProtectPromises(t *testing.T) {
	backend := healthyBackend()
	backend.Update(func(st *api.Status) {
		st.Groups[0].Sessions, st.Groups[0].Standbys[0].Cold = cluster.SessionsLost, true
	})
	d := newFixture(t, backend)
	d.hactl(testContext(t), "validate")
	if !strings.Contains(strings.Join(strings.Fields(d.Out.String()), " "), `<Manager pathname="SESSIONS.ser" persistAuthentication="true"/>`) {
		t.Errorf("%s%s", d.Out, d.Err)
	}
}

func TestProtectTakesThePrefixLengthFromTheNetwork(t *testing.T) {
	d := newFixture(t, newProtectBackend())
	if code := runProtect(t, d, "", "tomcat10", "--address", "10.0.0.5", "--print"); code != exitOK || !strings.Contains(d.Out.String(), `"10.0.0.5/24"`) {
		t.Errorf("exit code %d\n%s%s", code, d.Out, d.Err)
	}
}

func TestProtectPromisesNoSessionsThatSystemdCutsOff(t *testing.T) {
	tomcat := tomcatlint.Tomcat{Sessions: installation.StorageSaved, UnawaitedStop: "/opt/tomcat/bin/shutdown.sh"}
	row := summarizeLogins(protect.Group{Resources: []protect.Resource{{Service: protect.Service{Tomcat: tomcat}}}})
	if advice, isProblem := tomcat.AdviseOnStop(); !strings.Contains(row, "may be lost") || !isProblem || !strings.Contains(advice, tomcat.UnawaitedStop) {
		t.Errorf("the summary is %q, and the advice is %q", row, advice)
	}
}
