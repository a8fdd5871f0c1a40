package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

// execCommand is one command of ExecStartPre=, ExecStart= or ExecStartPost=.
type execCommand struct {
	Program    string
	Args       []string // including the name of the program
	MayFail    bool     // the command has the prefix "-"
	ExitStatus int32    // of its latest run
}

// startSettings holds what a service needs in order to start.
type startSettings struct {
	Commands      []execCommand // in the order of execution
	Main          []string      // the arguments of the last ExecStart=
	Stop          []string      // the arguments of the last ExecStop=
	Environment   []string
	EnvFiles      []environmentFileEntry
	UnitFile      string
	User          string   // empty if systemd creates the user
	Groups        []string // from Group= and SupplementaryGroups=
	Dir           string
	HasOwnFileSet bool // the service sees other files than the agent does, as with RootDirectory=
}

func parseStartSettings(unit, service map[string]any) (s startSettings) {
	const statusField = 9 // org.freedesktop.systemd1(5)
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		commands, _ := service[key].([][]any)
		for _, fields := range commands {
			if len(fields) <= statusField {
				continue
			}
			var c execCommand
			c.Program, _ = fields[0].(string)
			c.Args, _ = fields[1].([]string)
			c.MayFail, _ = fields[2].(bool)
			c.ExitStatus, _ = fields[statusField].(int32)
			s.Commands = append(s.Commands, c)
			if key == "ExecStart" {
				s.Main = c.Args
			}
		}
	}
	if stops, _ := service["ExecStop"].([][]any); len(stops) > 0 && len(stops[len(stops)-1]) > 1 {
		s.Stop, _ = stops[len(stops)-1][1].([]string)
	}
	files, _ := service["EnvironmentFiles"].([][]any)
	for _, fields := range files {
		if len(fields) == 2 {
			var f environmentFileEntry
			f.Path, _ = fields[0].(string)
			f.Optional, _ = fields[1].(bool)
			s.EnvFiles = append(s.EnvFiles, f)
		}
	}
	s.Environment, _ = service["Environment"].([]string)
	s.UnitFile, _ = unit["FragmentPath"].(string)
	s.Dir, _ = service["WorkingDirectory"].(string)
	if dynamic, _ := service["DynamicUser"].(bool); !dynamic {
		s.User, _ = service["User"].(string)
	}
	s.Groups, _ = service["SupplementaryGroups"].([]string)
	if group, _ := service["Group"].(string); group != "" {
		s.Groups = append([]string{group}, s.Groups...)
	}
	for _, key := range []string{"RootDirectory", "RootImage"} {
		root, _ := service[key].(string)
		s.HasOwnFileSet = s.HasOwnFileSet || root != ""
	}
	for _, key := range []string{"BindPaths", "BindReadOnlyPaths"} {
		mounts, _ := service[key].([][]any)
		s.HasOwnFileSet = s.HasOwnFileSet || len(mounts) > 0
	}
	return s
}

// failedCommand returns the first command whose exit status has failed the start.
func (s startSettings) failedCommand() (execCommand, bool) {
	i := slices.IndexFunc(s.Commands, func(c execCommand) bool { return c.ExitStatus != 0 && !c.MayFail })
	if i < 0 {
		return execCommand{}, false
	}
	return s.Commands[i], true
}

// CheckStart implements resources.StartChecker.
func (d *Driver) CheckStart(ctx context.Context) (resources.StartCheck, error) {
	_, p, err := d.show(ctx)
	if err != nil {
		return resources.StartCheck{}, err
	}
	check := resources.StartCheck{Files: p.startFiles(), User: State{p}.User()}
	switch {
	case p.LoadState == "bad-setting" || p.LoadState == "error":
		check.Problem = catalog.New(catalog.CheckUnitInvalid, "unit", d.unit, "error", text.OneLine(p.LoadError))
	case p.Start.HasOwnFileSet || p.awaitsMount(ctx):
		// The files that the service will see cannot be checked from here.
	default:
		check.Problem = p.Start.findProblem(ctx)
		check.Command, check.Stop, check.Env = p.Start.Main, p.Start.Stop, p.Start.readEnvironment()
		check.Dir = strings.TrimLeft(p.Start.Dir, "!-") // The prefix marks an optional directory.
		check.AdminUnits = listAdminUnits(p.ID)
		for _, f := range p.Start.EnvFiles {
			check.EnvFiles = append(check.EnvFiles, f.Path)
		}
	}
	return check, ctx.Err()
}

// listAdminUnits returns the files that `systemctl edit --full` uses for a unit and for its template. The drop-ins of had
// are in runtimeUnitDir instead.
func listAdminUnits(unit string) []string {
	const adminUnitDir = "/etc/systemd/system"
	files := []string{filepath.Join(adminUnitDir, unit)}
	if template, _, isInstance := strings.Cut(unit, "@"); isInstance {
		files = append(files, filepath.Join(adminUnitDir, template+"@"+filepath.Ext(unit)))
	}
	return files
}

// startFiles lists the files that define the unit and that it runs. It omits had's drop-in, which had rewrites.
func (p unitProps) startFiles() []string {
	files := slices.DeleteFunc(slices.Clone(p.DropIns), func(f string) bool { return filepath.Base(f) == dropInName })
	files = append(files, p.Start.UnitFile)
	for _, f := range p.Start.EnvFiles {
		files = append(files, f.Path)
	}
	for _, c := range p.Start.Commands {
		files = append(files, c.Program)
	}
	// An argument may be a script or a configuration file.
	return append(files, slices.DeleteFunc(slices.Clone(p.Start.Main), func(arg string) bool { return !filepath.IsAbs(arg) })...)
}

// awaitsMount reports whether the unit requires a file system that systemd mounts only when the unit starts.
func (p unitProps) awaitsMount(ctx context.Context) bool {
	return slices.ContainsFunc(p.Requires, func(unit string) bool {
		if !strings.HasSuffix(unit, ".mount") || unit == "-.mount" {
			return false
		}
		_, mount, err := showUnit(ctx, unit)
		return err == nil && mount.ActiveState != "active"
	})
}

// findProblem returns the first requirement of the unit that this node lacks, or the zero Message.
func (s startSettings) findProblem(ctx context.Context) catalog.Message {
	for _, c := range s.Commands {
		if !c.MayFail && filepath.IsAbs(c.Program) && resources.IsProgramMissing(c.Program) {
			return catalog.New(catalog.CheckProgramMissing, "file", c.Program)
		}
	}
	required := []string{s.Dir} // An optional directory has a prefix, so it is not absolute.
	for _, f := range s.EnvFiles {
		if !f.Optional && !strings.ContainsAny(f.Path, "*?[") {
			required = append(required, f.Path)
		}
	}
	if len(s.Main) > 1 && slices.Contains([]string{"sh", "bash", "dash"}, filepath.Base(s.Main[0])) {
		required = append(required, s.Main[1])
	}
	for _, file := range required {
		if _, err := os.Stat(file); filepath.IsAbs(file) && !resources.IsCreatedAtStart(file) && errors.Is(err, fs.ErrNotExist) {
			return catalog.New(catalog.CheckFileMissing, "file", file)
		}
	}
	if isUserMissing(ctx, s.User) {
		return catalog.New(catalog.CheckUserMissing, "user", s.User)
	}
	return catalog.Message{}
}

func isUserMissing(ctx context.Context, name string) bool {
	if _, err := strconv.Atoi(name); name == "" || err == nil { // A numeric ID needs no account.
		return false
	}
	if _, err := user.Lookup(name); err == nil {
		return false
	}
	// Package user reads only /etc/passwd, but the account may come from a directory service.
	return proc.Output(ctx, proc.TailLimit, "getent", "passwd", "--", name) == ""
}

// readEnvironment returns the variables that the unit sets. Those from files take precedence (systemd.exec(5)).
func (s startSettings) readEnvironment() map[string]string {
	env := map[string]string{}
	for _, assignment := range s.Environment {
		name, value, _ := strings.Cut(assignment, "=")
		env[name] = value
	}
	for _, f := range s.EnvFiles {
		maps.Copy(env, parseEnvironmentFile(resources.ReadScript(servicefs.FS{}, f.Path))) // systemd reads them as root, too.
	}
	return env
}

// wrongTypeReason returns an explanation if the unit starts Tomcat in the background although systemd expects the
// command to keep running. systemd then stops Tomcat as soon as the command exits.
func (p unitProps) wrongTypeReason() string {
	expectsForeground := (p.Type == "simple" || p.Type == "exec") && !p.RemainAfterExit
	if !expectsForeground || !startsTomcatInBackground(p.Start.Main) {
		return ""
	}
	return fmt.Sprintf("unit %s needs Type=forking, because %s starts Tomcat in the background and exits; add that "+
		"line to the section [Service] and run: systemctl daemon-reload", p.ID, filepath.Base(p.Start.Main[0]))
}

func startsTomcatInBackground(args []string) bool {
	switch {
	case len(args) > 0 && filepath.Base(args[0]) == "startup.sh":
		// Other products have a script of this name, and administrators edit it.
		return strings.Contains(resources.ReadScript(servicefs.FS{}, args[0]), `"$EXECUTABLE" start "$@"`)
	case len(args) > 1 && filepath.Base(args[0]) == "catalina.sh":
		return args[1] == "start"
	}
	return false
}
