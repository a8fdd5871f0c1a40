//go:build integration

package e2e

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file has what an administrator of a shopSite does about a refusal, and checks that this loses nothing.

var (
	syncAdvice   = regexp.MustCompile("`(hactl sync[^`]*)`")
	differAdvice = regexp.MustCompile("`(hactl group exclude [^`]*)`")
)

// findAdvice returns the different commands of one kind that an output recommends. It never returns an override.
func findAdvice(kind *regexp.Regexp, output string) (commands []string) {
	for _, match := range kind.FindAllStringSubmatch(unwrapLines(output), -1) {
		command := match[1]
		if !strings.Contains(command, "--allow-") && !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	return commands
}

// findRemedy returns the first command to copy files that an output recommends, or "".
func findRemedy(output string) string {
	if commands := findAdvice(syncAdvice, output); len(commands) > 0 {
		return commands[0]
	}
	return ""
}

func namesAny(text string, files []string) bool {
	return slices.ContainsFunc(files, func(file string) bool { return strings.Contains(text, path.Base(file)) })
}

// A fileSet maps checksums to one of the paths that have this content.
type fileSet map[string]string

// checksums reads the files and directories that exist on a node.
func (s *shopSite) checksums(node string, paths ...string) fileSet {
	s.t.Helper()
	files := fileSet{}
	for line := range strings.Lines(s.runScript(node, "find -L "+strings.Join(paths, " ")+" -type f -exec cksum {} + 2>/dev/null; true")) {
		fields := strings.SplitN(strings.TrimSpace(line), " ", 3)
		files[fields[0]+"/"+fields[1]] = fields[2]
	}
	return files
}

// differingFiles returns the files that may justify a refusal. It reads the disks, and does not ask the cluster.
func (s *shopSite) differingFiles() []string {
	files := []string{s.Layout.Archive, s.Layout.Settings}
	if s.Apache {
		files = append(files, shopCertificate, shopKey)
	}
	if s.Layout.Named != "" {
		files = append(files, s.Layout.Named)
	}
	files = slices.DeleteFunc(files, func(file string) bool {
		return s.runScript(members[0], "cksum "+file) == s.runScript(members[1], "cksum "+file)
	})
	if readUnit := "cat " + s.unitPath() + " 2>/dev/null; true"; s.runScript(members[0], readUnit) != s.runScript(members[1], readUnit) {
		files = append(files, s.unitPath())
	}
	return append(files, s.undeclared...)
}

// runRemedies runs the commands that a refusal recommends. It lets ownFiles differ, and copies the others. The refusal must
// name one of the files that justify it. The result lists those that may justify another one, because a refusal names only a few.
func (s *shopSite) runRemedies(node, refusal string, reasons []string) (remaining []string) {
	s.t.Helper()
	switch {
	case len(reasons) == 0:
		s.t.Fatalf("the standby lacks nothing that this command needs, but it printed:\n%s", refusal)
	case !namesAny(refusal, reasons):
		s.t.Fatalf("the refusal names none of %v:\n%s", reasons, refusal)
	case strings.Contains(refusal, spareSuffix):
		s.t.Errorf("the refusal names a spare copy:\n%s", refusal)
	}

	var commands []string
	for _, command := range findAdvice(differAdvice, refusal) {
		if namesAny(command, []string{s.Layout.Archive}) {
			s.t.Errorf("the refusal offers to let code differ:\n%s", refusal)
		}
		if namesAny(command, s.undeclared) {
			commands = append(commands, command)
		}
	}

	// A refusal treats the known changes first.
	changed := slices.DeleteFunc(slices.Clone(reasons), func(file string) bool { return slices.Contains(s.ownFiles, file) })
	if !namesAny(refusal, changed) && len(commands) == 0 {
		s.t.Errorf("the refusal offers no command that lets one of %v differ:\n%s", s.undeclared, refusal)
	}
	for _, command := range findAdvice(syncAdvice, refusal) {
		if !namesAny(command, s.ownFiles) {
			commands = append(commands, command)
		}
	}
	if len(commands) == 0 {
		s.t.Fatalf("the refusal names no remedy that leaves %v alone:\n%s", s.ownFiles, refusal)
	}

	for _, command := range commands {
		s.run(node, strings.NewReplacer("hactl sync", "hactl sync --yes", "group exclude", "group exclude --yes").Replace(command))
	}
	isHandled := func(file string) bool { return namesAny(strings.Join(commands, " "), []string{file}) }
	s.undeclared = slices.DeleteFunc(s.undeclared, isHandled)
	remaining = slices.DeleteFunc(slices.Clone(reasons), isHandled)
	if !strings.Contains(strings.Join(commands, " "), "/") {
		remaining = slices.Clone(s.undeclared) // A sync without a path must copy all other files.
	}
	if len(remaining) == len(reasons) {
		return nil // The same refusal must not come again.
	}
	return remaining
}

// followRemedy is runRemedies with the checks of watchFiles.
func (s *shopSite) followRemedy(node, refusal string, reasons []string) (remaining []string) {
	s.t.Helper()
	check := s.watchFiles()
	remaining = s.runRemedies(node, refusal, reasons)
	check()
	return remaining
}

// runWithRemedy runs a command. If it is refused for some of the reasons, it must succeed after the printed remedies.
func (s *shopSite) runWithRemedy(node, command string, reasons []string) {
	s.t.Helper()
	owner := s.owner()
	starts := s.serviceStarts(owner)
	for {
		// Clients can be served again a moment before the next probe shows that the group works.
		var out string
		var err error
		s.within(10*time.Second, "the command does not advise waiting", func() (bool, string) {
			out, err = s.try(node, command)
			return err == nil || !strings.Contains(unwrapLines(out), "do not copy these files until the group works"), out
		})
		if err == nil {
			return
		}
		reasons = s.followRemedy(node, out, reasons)
		if s.owner() != owner || s.serviceStarts(owner) != starts {
			s.t.Error("the refused command or its remedy has disturbed the owner")
		}
	}
}

// listAdminFiles returns patterns for the files that administrators have made. No package could restore them.
func (s *shopSite) listAdminFiles() []string {
	return append([]string{s.Layout.Archive, s.Layout.Settings, s.confPath("server.xml"), s.confPath(siteKey),
		s.confPath("*" + spareSuffix), "/etc/letsencrypt"}, s.ownFiles...)
}

// readIdentity returns what a member must never get from the other.
func (s *shopSite) readIdentity(node string) string {
	return s.runScript(node, "grep -osh 'jvmRoute=\"[^\"]*\"' "+s.confPath("server.xml")+"; cksum /dev/null "+strings.Join(s.ownFiles, " "))
}

// watchFiles returns a function that checks the state after a remedy. Each member must still have all that it has now, in
// place or as a kept copy. It must have its own identity, and it must be able to serve.
func (s *shopSite) watchFiles() (check func()) {
	s.t.Helper()
	files, identities := map[string]fileSet{}, map[string]string{}
	for _, node := range members {
		files[node], identities[node] = s.checksums(node, s.listAdminFiles()...), s.readIdentity(node)
	}

	return func() {
		s.t.Helper()
		for _, node := range members {
			if got := s.readIdentity(node); got != identities[node] {
				s.t.Fatalf("%s has lost its own key, ID or route. It had:\n%s\nIt now has:\n%s", node, identities[node], got)
			}

			replaced := files[node]
			for checksum := range s.checksums(node, s.listAdminFiles()...) {
				delete(replaced, checksum)
			}
			s.expectKept(node, replaced)

			// Of an application, only the last version must stay.
			maps.DeleteFunc(replaced, func(_, file string) bool { return file == s.Layout.Archive })
			maps.Copy(replaced, s.replaced[node])
			s.replaced[node] = replaced
		}
		s.waitStandbyReady()
	}
}

// expectKeptCopies checks that nothing has removed the settings and keys that earlier remedies have replaced.
func (s *shopSite) expectKeptCopies() {
	s.t.Helper()
	for node, files := range s.replaced {
		s.expectKept(node, files)
	}
}

func (s *shopSite) expectKept(node string, files fileSet) {
	s.t.Helper()
	if len(files) == 0 {
		return
	}
	kept := s.checksums(node, "/var/lib/had")
	for checksum, file := range files {
		if kept[checksum] == "" {
			s.t.Errorf("a remedy has replaced %s on %s, and there is no copy of it", file, node)
		}
	}
}

// unitPath returns where an administrator has the unit of the shop. With Debian's package, the file need not exist.
func (s *shopSite) unitPath() string { return "/etc/systemd/system/" + s.Layout.Unit + ".service" }
