package arch

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// linuxAdvice matches commands, accounts, settings and paths that an administrator of a Windows node does not have.
var linuxAdvice = regexp.MustCompile(strings.Join([]string{
	`\b(systemctl|journalctl|timedatectl|sysctl|apache2?ctl|a2en\w+|apt|apt-get|dnf|yum|sudo|umask|chmod|chown|chgrp|setfacl)\b`,
	`\b(modprobe|dmesg|nft|iptables|ufw|firewall-cmd|rsync|openssl|tcpdump|ulimit|shutdown -r|sh -c)\b`,
	"`(df|du|ip|ss|ps|ls|cp|mv|rm|cat|grep|tail|kill|mount) ",
	`\b(as|needs|only|to|by) root\b`,
	`\b(systemd|cgroup|SELinux|Debian|Linux \d|[Uu]se Linux|kernel (module|parameter)|ReadWritePaths|SIG[A-Z]{3,})`,
	`\w\.(sh|service)\b`,
	`(^|[^\w/.}])/(etc|var|usr|run|opt|srv|tmp|root|home|dev|proc|sys)/`,
}, "|"))

// validOnWindows matches text that only looks like advice for Linux.
var validOnWindows = regexp.MustCompile(strings.Join([]string{
	`systemd( unit)?( or|, the) Windows`,
	`systemd unit of a resource is masked, or its Windows service`,
	`\S+ on Linux, \S+ on Windows`,
	`secrets = \{ \w+ = "/etc/had/`, // Package secret maps this directory to %ProgramData%\had.
}, "|"))

// linuxOnlyTexts lists code that is built for Windows, but whose text is not advice for a Windows machine. Each key is a
// directory, a file or "file:declaration", and each value is the reason.
var linuxOnlyTexts = map[string]string{
	// These features exist only on Linux, so the text is about a Linux node wherever it is displayed.
	"cmd/hactl/group_data.go":                                  "shared_data",
	"cmd/hactl/sync.go:syncCommand":                            "hactl sync",
	"cmd/hactl/group_exclude.go:groupExcludeCommand":           "an example of a path",
	"health/systemd.go":                                        "probes of type systemd",
	"internal/agent/admin/deploy.go:selectResource":            "hactl deploy",
	"internal/agent/apply/data_directories.go:findProblem":     "shared_data",
	"internal/agent/apply/units.go:checkUnitDependencies":      "systemd units",
	"internal/core/catalog/incidents_node.go:UnitGroupsOthers": "systemd units",
	"internal/core/catalog/incidents_systemd.go":               "systemd units",
	"internal/core/catalog/mirrors.go":                         "mirrored_data",
	"internal/core/catalog/shares.go":                          "shared_data",
	"internal/config/data.go":                                  "shared_data",
	"internal/config/fence.go:parseFenceAgent":                 "fence agents",
	"internal/config/relations.go:checkSharedUnits":            "resources of type shared",
	"internal/guard/watchdog":                                  "watchdog devices",
	"resources/cgroup.go":                                      "the key cgroup",
	"resources/ocf":                                            "OCF agents",
	"resources/systemd.go":                                     "resources of type systemd",

	// Only a Linux node can observe these conditions.
	"internal/agent/address/filter.go:handleFlush":                "a deleted filter",
	"internal/agent/apply/lease_enforcement.go:resolveLayer":      "a Windows member has its own lease",
	"internal/app/drift/list.go:whyForeignLink":                   "a link of another user",
	"internal/base/fsutil/path.go:ErrForeignLink":                 "a link of another user",
	"internal/core/catalog/incidents_status.go:FilterUnavailable": "a Windows member has its own lease",
	"internal/agent/diagnostics/analysis.go:likelyCause":          "a full conntrack table",
	"internal/app/tomcatlint/stop.go:AdviseOnStop":                "a unit with ExecStop=",
	"resources/containment/containment.go":                        "a process outside its cgroup",
	"resources/driver/pidfile.go:validate":                        "a recorded cgroup",
	"resources/driver/process.go:killLocked":                      "a recorded cgroup",
	"resources/driver/process.go:launch":                          "a failure to create a cgroup",

	// These texts are not advice.
	"cmd/hactl/completion.go:completionScripts":    "scripts for the shell that the user names",
	"cmd/hactl/help.go:manCommand":                 "the man page",
	"cmd/had/main.go:commands":                     "the man page",
	"cmd/hactl/timing.go:exampleCluster":           "input for the simulation",
	"resources/driver/driver_windows.go:UnitState": "says that it is unsupported",
}

// No output on Windows gives advice for Linux. The test reads every string that is compiled into the programs for
// Windows, so it covers the catalog, findings, help, errors, log messages and generated files alike.
//
// Advice about the local machine uses text.Local.Choose or a command of package text. The catalog cannot do that, because
// any machine may display a message about any node. Its wording is neutral, and the affected node supplies the rest as
// an argument.
func TestWindowsGetsNoLinuxAdvice(t *testing.T) {
	windows := build.Default
	windows.GOOS = "windows"
	files := slices.DeleteFunc(slices.Clone(sourceFiles(t)), func(f source) bool {
		isBuilt, err := windows.MatchFile(filepath.Join("..", "..", f.pkg), path.Base(f.path))
		if err != nil {
			t.Fatal(err)
		}
		return f.isTest || !isBuilt
	})
	product := linkedPackages(files, "cmd/had", "cmd/hactl")

	used := map[string]bool{}
	for _, f := range files {
		if !product[f.pkg] {
			continue
		}
		for _, found := range findLinuxAdvice(f.file) {
			scopes := []string{f.path + ":" + found.declaration, f.path, f.pkg}
			if i := slices.IndexFunc(scopes, func(scope string) bool { return linuxOnlyTexts[scope] != "" }); i >= 0 {
				used[scopes[i]] = true
				continue
			}
			t.Errorf("%s: %s: %q is for Linux only: use neutral words or text.Local.Choose",
				fset.Position(found.pos), found.declaration, found.words)
		}
	}

	for scope := range linuxOnlyTexts {
		if !used[scope] {
			t.Errorf("%s has no advice for Linux: remove it from linuxOnlyTexts", scope)
		}
	}
}

func TestLinuxAdviceIsFound(t *testing.T) {
	for expression, want := range map[string]int{
		`Kind{Remedy: "Use " + "Linux " + "5.2 on {node}."}`:                 1,
		"finding(Warn, \"run `df -h \" + dir + \"`\")":                       1,
		`Command{UsageText: "hactl backup\n/root/idm.backup"}`:               1,
		`"failed: " + fmt.Sprintf("run %s as root", name)`:                   1,
		`w.comment("Run:", "(umask 077; echo)")`:                             1,
		`text.Local.Choose("run sudo x", "run sudo y")`:                      1,
		`"first " + text.Local.Choose("run sudo x", "run y")`:                0,
		`schema.Key{Doc: "The systemd unit."}`:                               0,
		`errors.New("name a systemd unit or Windows service")`:               0,
		`errors.New("name a systemd unit or Windows service, and use sudo")`: 1,
		`errors.New("fence agents run only on Linux")`:                       0,
		`os.Open("/proc/self")`:                                              0,
	} {
		file, err := parser.ParseFile(fset, "p.go", "package p; var v = "+expression, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := findLinuxAdvice(file); len(got) != want {
			t.Errorf("%s: found %v, want %d findings", expression, got, want)
		}
	}
}

// adviceFinding is one text with advice for Linux.
type adviceFinding struct {
	pos         token.Pos
	declaration string // The name of the enclosing top-level function, variable or constant.
	words       string
}

// findLinuxAdvice returns the texts of a file that have advice for Linux and no alternative for Windows.
func findLinuxAdvice(file *ast.File) (found []adviceFinding) {
	var declaration string
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.CallExpr:
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Choose" && len(n.Args) == 2 {
				ast.Inspect(n.Args[1], visit)
				return false
			}

		case *ast.KeyValueExpr:
			// These fields of schema.Key are for the manual, which covers both systems.
			if key, ok := n.Key.(*ast.Ident); ok && slices.Contains([]string{"Doc", "DefaultDoc", "Example"}, key.Name) {
				return false
			}

		case *ast.BasicLit, *ast.BinaryExpr:
			text, operands := joinLiterals(n.(ast.Expr))
			isForReaders := strings.ContainsAny(text, ` "`) // A single word is a name or a path that the program itself uses.
			if words := linuxAdvice.FindString(validOnWindows.ReplaceAllString(text, "")); isForReaders && words != "" {
				found = append(found, adviceFinding{n.Pos(), declaration, words})
			}
			for _, operand := range operands {
				ast.Inspect(operand, visit)
			}
			return false
		}
		return true
	}

	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncDecl:
			declaration = n.Name.Name
		case *ast.ValueSpec:
			declaration = n.Names[0].Name
		default:
			return true
		}
		ast.Inspect(node, visit)
		return false
	})
	return found
}

// joinLiterals returns the text of a concatenation, so that a line break cannot hide a phrase. It writes "X" for each
// operand that is not a literal, and returns those operands.
func joinLiterals(expression ast.Expr) (text string, operands []ast.Expr) {
	switch e := expression.(type) {
	case *ast.BasicLit:
		text, _ = strconv.Unquote(e.Value) // A number has no text.
		return text, nil
	case *ast.BinaryExpr:
		if e.Op != token.ADD {
			return "X", []ast.Expr{e.X, e.Y}
		}
		left, leftOperands := joinLiterals(e.X)
		right, rightOperands := joinLiterals(e.Y)
		return left + right, append(leftOperands, rightOperands...)
	}
	return "X", []ast.Expr{expression}
}
