package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"hacluster/health"
	"hacluster/internal/base/schema"
)

const withSecrets = `# our cluster
name = "idm"
[[group]]
name   = "idm" # aligned
[[group.resource]]
name = "app"
type = "process"
command = ["/bin/app"]
env = { DB_PASSWORD = "s3cret", # of the database
  "A.B" = 's3cret' }
[[group.resource.probe]]
type = "http"
url = "https://probe:s3cret@127.0.0.1:8443/a@b"
[group.resource.probe.header]
Authorization = """
Bearer s3cret"""
`

func TestHideSecrets(t *testing.T) {
	got, hidden := HideSecrets(withSecrets)
	want := strings.NewReplacer(`"s3cret"`, `"********"`, `'s3cret'`, `"********"`, ":s3cret@", ":********@",
		"\"\"\"\nBearer s3cret\"\"\"", `"********"`).Replace(withSecrets)
	if got != want || hidden != 4 {
		t.Errorf("%d hidden:\n%s\nwant\n%s", hidden, got, want)
	}
	if again, _ := HideSecrets(got); again != got {
		t.Errorf("hidden twice:\n%s", again)
	}
}

func TestTokenInURLIsHidden(t *testing.T) {
	text := strings.Replace(withSecrets, "probe:s3cret@127.0.0.1:8443/a@b",
		"127.0.0.1/?key=k&full=1&Auth=a&token=s3cret", 1)
	shown, _ := HideSecrets(text)
	if !strings.Contains(shown, `/?key=********&full=1&Auth=********&token=********"`) ||
		RevealSecrets(shown, text) != text {
		t.Errorf("shown:\n%s", shown)
	}
	for _, p := range schema.Properties(health.Spec{URL: "http://127.0.0.1/?token=s3cret"}) {
		if visible, _, _ := strings.Cut(p.Value, "\x00"); strings.Contains(visible, "s3cret") {
			t.Errorf("a change of %s is shown as %s", p.Name, visible)
		}
	}
}

// Package url does not accept {address} as a host.
func TestHideSecretsInURLWithPlaceholder(t *testing.T) {
	for login, want := range map[string]string{"": "", "probe:s3cret@": "probe:********@"} {
		text := strings.Replace(withSecrets, "probe:s3cret@127.0.0.1", login+"{address}", 1)
		shown, _ := HideSecrets(text)
		_, err := ParseCluster("c", []byte(shown), Environment{AllowHiddenSecrets: true})
		if !strings.Contains(shown, "//"+want+"{address}:8443/") || err != nil || RevealSecrets(shown, text) != text {
			t.Errorf("%v:\n%s", err, shown)
		}
		if _, values := Redact(text); slices.ContainsFunc(values, func(v string) bool { return strings.Contains(v, "/") }) {
			t.Errorf("a bundle would hide %q in its logs", values)
		}
	}
	for _, p := range schema.Properties(health.Spec{URL: "http://probe:s3cret@{address}/"}) {
		if visible, _, _ := strings.Cut(p.Value, "\x00"); strings.Contains(visible, "s3cret") {
			t.Errorf("a change of %s is shown as %s", p.Name, visible)
		}
	}
}

func TestUnescapedPasswordInURLGetsHint(t *testing.T) {
	text := strings.Replace(withSecrets, "s3cret@127.0.0.1:8443/a@b", "s3cret%@{address}", 1)
	_, err := ParseCluster("c", []byte(text), Environment{})
	if got := fmt.Sprint(err); !strings.Contains(got, "%25") || !strings.Contains(got, "@{address}") ||
		strings.Contains(got, "s3cret") {
		t.Error(got)
	}
}

// A user who edits a text with hidden secrets keeps their values, even after reordering the tables.
func TestRevealSecrets(t *testing.T) {
	shown, _ := HideSecrets(withSecrets)
	if got := RevealSecrets(shown, withSecrets); got != withSecrets {
		t.Errorf("revealed:\n%s\nwant\n%s", got, withSecrets)
	}
	const first = "[[group]]\nname = \"new\"\n[[group.resource]]\nname = \"app\"\nenv = { DB_PASSWORD = \"********\" }\n"
	moved := strings.Replace(shown, "[[group]]", first+"[[group]]", 1)
	if got := RevealSecrets(moved, withSecrets); strings.Count(got, "s3cret") != 4 || !strings.Contains(got, first) {
		t.Errorf("behind another group:\n%s", got)
	}
}

// Applying such a text would replace every password with asterisks.
func TestHiddenSecretsAreRejected(t *testing.T) {
	if _, err := ParseCluster("cluster.toml", []byte(withSecrets), Environment{}); err != nil {
		t.Fatal(err)
	}
	text, hidden := HideSecrets(withSecrets)
	_, err := ParseCluster("cluster.toml", []byte(text), Environment{})
	errs := schema.Errors(err)
	if len(errs) != hidden {
		t.Fatalf("%d faults for %d hidden values: %v", len(errs), hidden, err)
	}
	if got, want := errs[0].Error(), "cluster.toml:9: group.resource.env.DB_PASSWORD: ******** is a placeholder for a "+
		"hidden secret. Type this value again. A hidden value is kept only while the text around it and the names of its tables "+
		"stay the same. To see the hidden values, run `hactl config export`"; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

// Comments must not leave the cluster, because one may be an old line with a password.
func TestRedactRemovesSecretsAndComments(t *testing.T) {
	got, values := Redact("\ufeff" + withSecrets + "# env = { DB_PASSWORD = \"former\" }\n" +
		"[[group]]\nname = \"#1\" # s3cret")
	want := `
name = "idm"
[[group]]
name   = "idm"
[[group.resource]]
name = "app"
type = "process"
command = ["/bin/app"]
env = { DB_PASSWORD = "********",
  "A.B" = "********" }
[[group.resource.probe]]
type = "http"
url = "https://probe:********@127.0.0.1:8443/a@b"
[group.resource.probe.header]
Authorization = "********"

[[group]]
name = "#1"`
	if got != want {
		t.Errorf("got\n%q\nwant\n%q", got, want)
	}
	if want := []string{"s3cret", "s3cret", "s3cret", "Bearer s3cret"}; !slices.Equal(values, want) {
		t.Errorf("values %q, want %q", values, want)
	}
}

// FuzzHide checks that hiding secrets in a valid file leaves no environment or header value visible, and that
// the result still has the same groups.
func FuzzHide(f *testing.F) {
	f.Add(withSecrets)
	for _, name := range []string{"valid-everything", "valid-inline"} {
		text, err := os.ReadFile("testdata/" + name + ".toml")
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := ParseCluster("c", []byte(text), Environment{AlreadyApplied: true})
		if err != nil {
			return
		}
		if published, _ := Redact(text); strings.Contains(published, "#") && !strings.Contains(text, "#") {
			t.Fatalf("%s\nfrom\n%s", published, text)
		}
		shown, hidden := HideSecrets(text)
		d, err := ParseCluster("c", []byte(shown), Environment{AlreadyApplied: true})
		if err != nil || len(d.Groups) != len(c.Groups) {
			t.Fatalf("%v\n%s\nfrom\n%s", err, shown, text)
		}
		for i, g := range d.Groups {
			for j, r := range g.Resources {
				for name, value := range r.Spec.Env {
					if value != schema.Hidden || hidden == 0 {
						t.Fatalf("%s = %q of %q", name, value, c.Groups[i].Resources[j].Spec.Env[name])
					}
				}
				for _, p := range r.Probes {
					for name, value := range p.Header {
						if value != schema.Hidden {
							t.Fatalf("%s = %q", name, value)
						}
					}
				}
			}
		}
	})
}

// The URL of a webhook is enough to post to it, and any part of it may be the secret.
func TestWebhookIsHiddenAndRevealed(t *testing.T) {
	const text = `name = "idm"
[[notify]]
name = "chat"
type = "webhook"
url = "https://chat.example.org/hooks/s3cret"
secrets = { token = "/etc/had/notify/token" }
header = { X-Gotify-Key = "s3cret", Authorization = "Bearer {{.Secret.token}}" }
`
	shown, _ := HideSecrets(text)
	_, err := ParseCluster("c", []byte(shown), Environment{AllowHiddenSecrets: true})
	if strings.Contains(shown, "s3cret") || err != nil || RevealSecrets(shown, text) != text {
		t.Errorf("%v:\n%s", err, shown)
	}
	if _, err := ParseCluster("c", []byte(shown), Environment{}); len(schema.Errors(err)) != 3 {
		t.Errorf("a text for reading, applied without the values: %v", err)
	}
}

// Viewers run `hactl simulate` and `hactl config diff` on the redacted text, but nobody may apply it.
func TestRedactedTextIsReadableButNotApplicable(t *testing.T) {
	files, err := filepath.Glob("../../examples/*/cluster.toml")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range append(files, "testdata/valid-everything.toml") {
		text, _ := Redact(string(readFile(t, file)))
		if _, err := ParseCluster(file, []byte(text), Environment{AlreadyApplied: true}); err != nil {
			t.Error(err)
		}
		if _, err := ParseCluster(file, []byte(text), Environment{}); err == nil && strings.Contains(text, schema.Hidden) {
			t.Errorf("%s can be applied with placeholders", file)
		}
	}
}

func TestArgumentsOfEveryCommandKeyAreAdminOnly(t *testing.T) {
	var check func(prefix string, keys []schema.Key)
	check = func(prefix string, keys []schema.Key) {
		for _, key := range keys {
			if reflect.DeepEqual(key.Type, schema.Command) && !isAdminOnly(prefix+key.Name, "argument", false) {
				t.Errorf("add %s to isAdminOnly", prefix+key.Name)
			}
			check(prefix+key.Name+".", key.Type.Keys())
			for _, variant := range key.Type.Variants() {
				check(prefix+key.Name+".", variant.Keys)
			}
		}
	}
	check("", clusterFileKeys())
}

func TestBalancerURLWithTokenIsRejected(t *testing.T) {
	const text = "name = 'idm'\n[[balancer]]\nname = 'front'\nurl = ['https://web1/jk-status?token=s3cret']\n"
	if _, err := ParseCluster("cluster.toml", []byte(text), Environment{}); !strings.Contains(fmt.Sprint(err), "credentials") {
		t.Errorf("got %v", err)
	}
}

func TestErrorBelowARevealedSecretHasTheLineOfTheMaskedText(t *testing.T) {
	const current = "name = 'one'\n[[group]]\nname = 'web'\n[[group.resource]]\nname = 'app'\ntype = 'process'\ncommand = ['/bin/app']\n" +
		"env.A = '''first\nsecond\nthird'''\nenv.B = '''first\nsecond'''\n"
	masked, _ := HideSecrets(current)
	for edited, want := range map[string]int{
		masked + "typo = 1\n":                                  10,
		masked + "unfinished\n":                                10,
		strings.Replace(masked, "env.B", "typo = 1\nenv.B", 1): 9,
		"typo = 1\n" + masked:                                  1,
	} {
		revealed := RevealSecrets(edited, current)
		_, err := ParseCluster("cluster.toml", []byte(revealed), Environment{})
		if all := schema.Errors(schema.LocateBeforeReveal(err, revealed, edited)); len(all) != 1 || all[0].Line != want {
			t.Errorf("want line %d of\n%s\ngot %v", want, edited, all)
		}
	}
}
