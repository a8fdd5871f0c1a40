package appdata

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/user"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// IsSupported reports whether this operating system is searched.
const IsSupported = true

const (
	maxProcesses = 8 // With different command lines, for each service.
	maxHints     = 256
	maxOpenFiles = 4096
)

// initPID is the PID of init. A mount that init lacks was made for the service alone. Tests use their own PID.
var initPID = 1

// process holds the paths that /proc lists for a process of the service. The process can forge the paths.
type process struct {
	view
	command   []string
	env       map[string]string
	dir       string
	startedAt time.Time
	openFiles []string // The files that are open for writing.
}

func search(ctx context.Context, services []Service, declared []string) (result Result) {
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()

	declared = withPIDFiles(declared, services)
	for _, service := range services {
		processes := readProcesses(ctx, service)
		if len(processes) == 0 {
			result.IsIncomplete = result.IsIncomplete || len(service.PIDs) > 0
			continue
		}

		// Apache reads its configuration as root, and writes files as the user of its workers.
		var documentRoots []string
		if i := slices.IndexFunc(processes, process.isPrivileged); i >= 0 {
			start := resources.StartCheck{Command: processes[i].command, Env: processes[i].env}
			documentRoots = installation.Describe(start, resources.Spec{}).DocumentRoots
		}
		if workers := slices.DeleteFunc(slices.Clone(processes), process.isPrivileged); len(workers) > 0 {
			processes = workers
		}

		// A start script knows less about Tomcat's directories than its JVM, and would take them for data.
		if i := slices.IndexFunc(processes, func(p process) bool { return p.jvm().CatalinaBase() != "" }); i >= 0 {
			processes = processes[i : i+1]
		}
		for _, p := range processes {
			searchProcess(ctx, p, documentRoots, declared, &result)
		}
	}
	return result
}

// readProcesses returns one process for each combination of user and command line.
func readProcesses(ctx context.Context, service Service) (all []process) {
	for _, pid := range service.PIDs[:min(len(service.PIDs), 2*maxProcesses)] {
		if ctx.Err() != nil || len(all) == maxProcesses {
			break
		}
		p, err := readProcess(pid, service.User)
		isSame := func(o process) bool { return o.files.UID() == p.files.UID() && slices.Equal(o.command, p.command) }
		if err == nil && !slices.ContainsFunc(all, isSame) {
			all = append(all, p)
		}
	}
	return all
}

// withPIDFiles returns the paths that hold no undeclared data.
func withPIDFiles(declared []string, services []Service) []string {
	for _, s := range services {
		if s.PIDFile != "" {
			declared = append(slices.Clip(declared), s.PIDFile)
		}
	}
	return declared
}

func readProcess(pid int, configuredUser string) (process, error) {
	entry, err := procfs.NewProc(pid)
	if err != nil {
		return process{}, err
	}
	stat, err := entry.Stat()
	if err != nil {
		return process{}, err
	}
	seconds, err := stat.StartTime()
	if err != nil {
		return process{}, err
	}

	// The boot time is rounded down, and a file from just before the start must not count as new.
	p := process{env: map[string]string{}, startedAt: time.Unix(int64(seconds)+2, 0), openFiles: listWrittenFiles(entry)}
	p.command, _ = entry.CmdLine() // If the process has exited, the calls below fail.
	p.dir, _ = entry.Cwd()
	variables, _ := entry.Environ()
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		p.env[name] = value
	}
	if p.mounts, err = readMounts(pid); err != nil {
		return process{}, err
	}

	//safeguard:search-as-service
	p.files, err = servicefs.ForProcess(pid, configuredUser)
	return p, err
}

// listWrittenFiles returns the files that a process has opened as a database does. Logs are opened only for writing.
func listWrittenFiles(p procfs.Proc) (files []string) {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fd", p.PID))
	if err != nil {
		return nil
	}
	defer dir.Close()

	descriptors, _ := dir.Readdirnames(maxOpenFiles)
	for _, fd := range descriptors {
		link := path.Join(dir.Name(), fd)
		file, _ := os.Readlink(link)
		isOutput := fd == "1" || fd == "2"
		if isOutput || !path.IsAbs(file) || strings.HasSuffix(file, " (deleted)") || len(files) == maxHints {
			continue
		}

		// The permissions of the link show how the file was opened (proc_pid_fd(5)).
		const readWrite = unix.S_IRUSR | unix.S_IWUSR
		info, err := os.Lstat(link)
		isDatabase := err == nil && info.Mode()&readWrite == readWrite && canBeData(path.Base(file))
		isLuceneIndex := path.Base(file) == "write.lock"
		if isDatabase || isLuceneIndex {
			files = append(files, file)
		}
	}
	return files
}

func (p process) isPrivileged() bool { return p.files.UID() == 0 || p.files.UID() == os.Geteuid() }

// hasOwnAccount reports whether the owner of a file says anything about who wrote it.
func (p process) hasOwnAccount() bool {
	const nobody = 65534
	return !p.isPrivileged() && p.files.UID() != nobody
}

func (p process) jvm() installation.JVM {
	return installation.JVM{Files: p.files, Options: p.command, Dir: p.dir, Env: p.env}
}

// searchProcess adds the data of one process to a result. Each directory is visited once, so the most specific hints
// come first.
func searchProcess(ctx context.Context, p process, documentRoots, declared []string, result *Result) {
	w := &walker{ctx: ctx, process: p, result: result, visited: map[string]bool{}}
	w.skipped = slices.Concat(systemDirs, declared, p.resolveAll(declared...))
	if account, err := user.LookupId(strconv.Itoa(p.files.UID())); err == nil {
		w.homes = p.resolveAll(account.HomeDir)
	}
	w.homes = append(w.homes, p.resolveAll(p.env["HOME"])...)

	options := p.listPathOptions()
	for _, o := range options {
		if o.name == "-Djava.io.tmpdir" {
			w.skipped = append(w.skipped, p.resolveAll(o.path)...)
		}
	}

	w.searchTomcat()
	for _, o := range options {
		if dataOption.MatchString(o.name) && !ignoredOption.MatchString(o.name) {
			w.follow(o.path, scope{use: forData})
		}
	}
	for _, dir := range documentRoots {
		w.follow(dir, scope{use: forContent})
	}
	if p.hasOwnAccount() {
		w.searchAccount(options)
	}

	for _, file := range p.openFiles {
		dir := path.Dir(file)
		if !Covers(w.skipped, file) && !isIgnoredDir(path.Base(dir)) {
			result.add(Directory{Path: dir, Example: path.Base(file), NetworkFS: p.mounts.find(dir).networkFS})
		}
	}
}

// searchTomcat searches the applications, if the process is a Tomcat.
func (w *walker) searchTomcat() {
	if w.jvm().CatalinaBase() == "" {
		return
	}
	server, _ := installation.ReadServer(w.jvm()) // The other hints still apply.
	for _, base := range server.AppBases {
		w.skipped = append(w.skipped, w.resolveAll(base.WorkDir)...)
	}

	for _, app := range server.Applications {
		switch {
		case w.isOutOfTime():
			return
		case app.Form == installation.FormDirectory:
			w.follow(app.Source, scope{use: forContent})
		case installation.IsUnpacked(w.files, app): // Otherwise, the files may be from the previous WAR file.
			w.searchUnpacked(app)
		}
	}

	// The remaining entries are Tomcat's own applications, or are not deployed.
	for _, base := range server.AppBases {
		for _, dir := range w.resolveAll(base.Dir) {
			w.visited[dir] = true
		}
	}
}

// searchUnpacked searches an unpacked application for files that are not from its WAR file.
func (w *walker) searchUnpacked(app installation.Application) {
	dir, err := w.resolve(app.Unpacked)
	if err != nil {
		return
	}
	archive, file, err := installation.OpenArchive(w.files, app.Source)
	if err != nil {
		w.result.IsIncomplete = true
		return
	}
	defer file.Close()

	war := unpackedWAR{dir: dir, entries: map[string]bool{}}
	for _, entry := range archive.File {
		name := strings.TrimSuffix(entry.Name, "/")
		for range maxDepth { // An archive need not list its directories.
			war.entries[name] = true
			name = name[:max(0, strings.LastIndexByte(name, '/'))]
		}
	}
	w.follow(dir, scope{use: forWAR, war: war})
}

// searchAccount follows the hints that need not lead to data.
func (w *walker) searchAccount(options []pathOption) {
	// ReadWritePaths= and BindPaths= appear as mounts that only the service has.
	if common, err := readMounts(initPID); err == nil {
		for _, dir := range slices.Sorted(maps.Keys(w.mounts)) {
			_, isCommon := common[dir]
			isException := w.mounts.find(path.Dir(dir)).isReadOnly
			isForService := !isCommon || isException
			if isForService && !w.mounts[dir].isReadOnly && dir != "/home" {
				w.follow(dir, scope{use: forService, isNamed: true})
			}
		}
	}

	for _, o := range options {
		if !ignoredOption.MatchString(o.name) {
			w.follow(o.path, scope{use: forService})
		}
	}
	w.follow(w.dir, scope{use: forService})
	for _, home := range w.homes {
		w.follow(home, scope{use: forService})
	}

	// Often only the application's database or settings name the directory.
	for _, parent := range w.resolveAll(usualParents...) {
		w.searchOwnedDirs(parent, 2) // As in /var/lib/wiki/data.
	}
	w.searchOwnedDirs("/", 1)
}

// searchOwnedDirs searches the directories that belong to the service's user, down to a number of levels below parent.
// Other services may have the same user.
func (w *walker) searchOwnedDirs(parent string, levels int) {
	if w.mounts.find(parent).networkFS != "" || Covers(w.skipped, parent) || w.isOutOfTime() {
		return
	}
	for _, e := range w.list(parent) {
		dir := path.Join(parent, e.name)
		switch {
		case !e.is(unix.S_IFDIR):
		case int(e.Uid) == w.files.UID():
			w.follow(dir, scope{use: forContent})
		case levels > 1 && !isIgnoredDir(e.name) && !w.mounts.find(dir).isReadOnly:
			w.searchOwnedDirs(dir, levels-1)
		}
	}
}

// pathOption is an option or an environment variable whose value is an absolute path.
type pathOption struct{ name, path string }

func (p process) listPathOptions() (options []pathOption) {
	words := slices.Concat(p.command, strings.Fields(p.env["JAVA_TOOL_OPTIONS"]+" "+p.env["JDK_JAVA_OPTIONS"]))
	for dir := range strings.SplitSeq(p.env["STATE_DIRECTORY"], ":") { // systemd sets it for StateDirectory=.
		words = append(words, "STATE_DIRECTORY="+dir)
	}
	for _, name := range slices.Sorted(maps.Keys(p.env)) {
		words = append(words, name+"="+p.env[name])
	}

	for i := 1; i < len(words) && len(options) < maxHints; i++ {
		name, value, hasValue := strings.Cut(words[i], "=")
		if !hasValue {
			name, value = words[i-1], words[i]
		}
		value = strings.TrimPrefix(value, "file:")
		if path.IsAbs(value) && !strings.Contains(value, ":") && len(name)+len(value) < unix.PathMax {
			options = append(options, pathOption{name, path.Clean(value)})
		}
	}
	return options
}
