package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/base/text"
)

// With -rewrite, this test updates the example files.
func TestExamplesMatchRenderOutput(t *testing.T) {
	const addresses = " --address tomcat1=10.0.0.11 --address tomcat2=10.0.0.12"
	for _, c := range []struct{ dir, file, args string }{
		{"tomcat-mod_jk", "tomcat.conf", "mod_jk"},
		{"tomcat-mod_jk", "server-tomcat1.xml", "server.xml --node tomcat1"},
		{"tomcat-mod_jk", "server-tomcat2.xml", "server.xml --node tomcat2"},
		{"tomcat-httpd-failover", "tomcat.conf", "mod_jk"},
		{"tomcat-httpd-failover", "server-tomcat1.xml", "server.xml --node tomcat1"},
		{"tomcat-httpd-failover", "server-tomcat2.xml", "server.xml --node tomcat2"},
		{"tomcat-mod_proxy", "tomcat.conf", "mod_proxy"},
		{"tomcat-mod_proxy", "server-tomcat1.xml", "server.xml --node tomcat1"},
		{"tomcat-mod_proxy", "server-tomcat2.xml", "server.xml --node tomcat2"},
		{"tomcat-two-applications", "tomcat.conf", "mod_jk"},
		{"tomcat-two-applications", "server-tomcat1.xml", "server.xml --node tomcat1 --group selfservice"},
		{"tomcat-two-applications", "server-tomcat2.xml", "server.xml --node tomcat2 --group selfservice"},
		{"tomcat-two-applications", "operator-tomcat1.xml", "server.xml --node tomcat1 --group operator"},
		{"tomcat-two-applications", "operator-tomcat2.xml", "server.xml --node tomcat2 --group operator"},
		{"tomcat-sessions", "server-tomcat1.xml", "server.xml --node tomcat1 --replicate-sessions"},
		{"tomcat-sessions", "server-tomcat2.xml", "server.xml --node tomcat2 --replicate-sessions"},
	} {
		dir := filepath.Join("../../examples", c.dir)
		var out, errs buffer
		args := append([]string{"config", "render"}, strings.Fields(c.args+addresses+" --os linux --file "+filepath.Join(dir, "cluster.toml"))...)
		if code := newEnv(&out, &errs).run(testContext(t), args); code != 0 {
			t.Errorf("hactl %s: exit code %d: %s", strings.Join(args, " "), code, errs.String())
			continue
		}
		file := filepath.Join(dir, c.file)
		if *rewrite {
			if err := os.WriteFile(file, []byte(out.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if have, err := os.ReadFile(file); err != nil || string(have) != out.String() {
			t.Errorf("%s is not what `hactl %s` prints (%v): go test ./cmd/hactl -rewrite", file, strings.Join(args, " "), err)
		}
	}
}

func TestRenderWritesInstructionsForOneSystem(t *testing.T) {
	comments := regexp.MustCompile(`(?m)^\s*#.*\n|(?s:<!--.*?-->)`)
	linuxAdvice := regexp.MustCompile(`umask|sysctl|openssl|a2enmod|apache2|net\.ipv4|/etc/|Linux|Debian`)
	for _, verb := range []string{"mod_jk", "mod_proxy", "server.xml --node tomcat1 --replicate-sessions", "replication --node tomcat1"} {
		render := func(option string, wantSuccess bool) string {
			var out, errs buffer
			args := "config render " + verb + " --address tomcat1=10.0.0.11 --address tomcat2=10.0.0.12 " +
				"--file ../../examples/tomcat-mod_jk/cluster.toml " + option
			if code := newEnv(&out, &errs).run(testContext(t), strings.Fields(args)); (code == 0) != wantSuccess {
				t.Fatalf("hactl %s: exit code %d: %s", args, code, errs.String())
			}
			return out.String()
		}

		linux, windows := render("--os linux", true), render("--os windows", true)
		if word := linuxAdvice.FindString(windows); word != "" {
			t.Errorf("%s: the instructions for Windows contain %q", verb, word)
		}
		if comments.ReplaceAllString(linux, "") != comments.ReplaceAllString(windows, "") {
			t.Errorf("%s: the systems differ in more than comments:\n%s", verb, windows)
		}
		if render("", true) != text.Local.Choose(linux, windows) {
			t.Errorf("%s: the default is not the local system", verb)
		}
		render("--os debian", false)
	}
}

// The addresses and the default node come from the agent.
func TestRenderFromRunningCluster(t *testing.T) {
	w := healthyBackend()
	w.ConfigText = `name = "idm"
[[group]]
name = "web"
standby = "hot"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10.service"
run_on = "every-node"
probe = [{ type = "ajp" }]
`
	d := newFixture(t, w)
	for args, want := range map[string]string{
		"config render mod_jk":                                "worker.web-n2.host=198.18.0.12\n",
		"config render mod_jk --address n2=10.9.9.9":          "worker.web-n2.host=10.9.9.9\n",
		"config render mod_jk --ajp-port 8019":                "worker.web-all.port=8019\n",
		"config render mod_proxy --reply-timeout 5m":          " timeout=300 ",
		"config render server.xml":                            `jvmRoute="n1"`,
		"config render server.xml --node n2 --http-port 8080": `port="8080" address="127.0.0.1"`,
		"config render server.xml --node w1":                  "does not run a Tomcat",
		"config render mod_jk --group shop":                   `group "shop" does not exist. Available groups: web`,
		"config render mod_jk --address n2":                   "for example tomcat1=10.0.0.11",
	} {
		d.hactl(testContext(t), strings.Fields(args)...)
		if got := d.Out.String() + d.Err.String(); !strings.Contains(got, want) {
			t.Errorf("hactl %s has no %q:\n%s", args, want, got)
		}
	}
}

// Apache would not start with these values.
func TestRenderRejectsInvalidValues(t *testing.T) {
	const file = " --file ../../examples/tomcat-mod_jk/cluster.toml"
	for args, want := range map[string]string{
		"mod_jk --address tomcat1=web1.example.org --address tomcat2=b": "Require host web1.example.org b",
		"mod_jk --address tomcat1=10.0.0.11 --address tomcat2=b":        "Require ip 10.0.0.11\n",
		"mod_jk --address tomcat1=10.0.0.11":                            "cannot determine the address of tomcat2. Add --address",
		"mod_jk --ajp-port 99999":                                       "invalid port 99999",
		"mod_jk --ping-timeout=-5s":                                     "invalid duration -5s",
		"mod_jk --address tomcat1=a\\nListen":                           "invalid --address",
	} {
		var out, errs buffer
		newEnv(&out, &errs).run(testContext(t), append([]string{"config", "render"}, strings.Fields(args+file)...))
		if got := out.String() + errs.String(); !strings.Contains(got, want) {
			t.Errorf("%s: %.300s", args, got)
		}
	}
}

// The result would be a balancer without members.
func TestRenderRejectsFileWithoutNodes(t *testing.T) {
	text, err := os.ReadFile("../../examples/tomcat-mod_jk/cluster.toml")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(file, bytes.Replace(text, []byte("\nnodes ="), []byte("\n# nodes ="), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	var out, errs buffer
	newEnv(&out, &errs).run(testContext(t), []string{"config", "render", "mod_jk", "--file", file})
	if out.String() != "" || !strings.Contains(errs.String(), "Add `nodes`") {
		t.Errorf("%.300s%s", out.String(), errs.String())
	}
}

// One of the two applications is deployed at "/".
func TestRenderRoutesEachApplication(t *testing.T) {
	for name, c := range map[string]struct{ groups, paths, want string }{
		"the general one first": {"root shop", "/health /shop/health", "ProxyPass \"/shop\" \"balancer://shop/shop\""},
		"the same path":         {"root shop", "/health /health", "groups root and shop both use the path /"},
		"a long name":           {strings.Repeat("g", 58), "/health", "BalancerMember"},
		"too long for mod_jk":   {strings.Repeat("g", 58), "/health", "at most 60 bytes"},
		"a name of mod_jk":      {"jk-manager shop", "/health /shop/health", "need a worker named jk-manager"},
	} {
		text, paths := "name = \"idm\"\nnodes = [\"n1\", \"n2\"]\n", strings.Fields(c.paths)
		for i, group := range strings.Fields(c.groups) {
			text += fmt.Sprintf(`
[[group]]
name = %q
standby = "hot"
resource = [{ name = "tomcat%d", type = "systemd", unit = "tomcat%[2]d.service", run_on = "every-node",
  probe = [{ type = "http", url = "http://127.0.0.1:808%[2]d%[3]s" }] }]
`, group, i, paths[i])
		}
		file := filepath.Join(t.TempDir(), "cluster.toml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out, errs buffer
		module := "mod_proxy"
		if strings.HasSuffix(name, "for mod_jk") {
			module = "mod_jk"
		}
		newEnv(&out, &errs).run(testContext(t), []string{"config", "render", module, "--file", file,
			"--address", "n1=a", "--address", "n2=b"})
		got := out.String() + errs.String()
		first, _, _ := strings.Cut(got, `ProxyPass "/" "balancer`)
		if !strings.Contains(first, c.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestRenderModJKRequiresAJPPort(t *testing.T) {
	d := newFixtureWithoutAgent()
	code := d.hactl(testContext(t), "config", "render", "mod_jk", "--file", "../../examples/tomcat-sessions/cluster.toml",
		"--address", "tomcat1=10.0.0.11", "--address", "tomcat2=10.0.0.12")
	if code == 0 || !strings.Contains(d.Err.String(), "--ajp-port") {
		t.Errorf("%d: %s%s", code, d.Out, d.Err)
	}
}

func TestRenderForwardsEachApplicationOfOneTomcat(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(file, []byte(`name = "c"
nodes = ["n1"]
[[group]]
name = "idm"
resource = [{ name = "tomcat", type = "systemd", unit = "tomcat.service", probe = [{ type = "ajp" },
  { name = "a", type = "http", url = "http://127.0.0.1:8080/one/health" },
  { name = "b", type = "http", url = "http://127.0.0.1:8080/two/health" }] }]
`), 0o600); err != nil {
		t.Fatal(err)
	}
	mounts := []string{`JkMount "/one|/*" idm`, `JkMount "/two|/*" idm`}
	for args, want := range map[string][]string{
		"mod_jk":                          mounts,
		"mod_jk --path /one --path /two/": mounts,
		"mod_jk --path /one,/two":         mounts,
		"mod_proxy":                       {`ProxyPass "/one" "balancer://idm/one"`, `ProxyPass "/two" "balancer://idm/two"`},
		"mod_jk --path /one/*":            {"invalid --path"},
		"mod_jk --path one":               {"invalid --path"},
	} {
		d := newFixtureWithoutAgent()
		d.hactl(testContext(t), append(strings.Fields("config render "+args), "--file", file, "--address", "n1=198.18.0.11")...)
		for _, line := range want {
			if got := d.Out.String() + d.Err.String(); strings.Count(got, line) != 1 {
				t.Errorf("%s: want %s once in:\n%s", args, line, got)
			}
		}
	}
}
