package e2e

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// FileWriterScript is a service for a cold group. It keeps creating files in the mirrored directory $1, and acknowledges each
// with a line in the journal $2, which must be on no node's disk. A file is named RUN-NUMBER, and contains its name.
const FileWriterScript = `run=$(date +%s%N) number=0
while name=$run-$((number += 1)); echo $name >"$1/$name"; do
  echo $name >>"$2"
  sleep 0.2
done
exit 1
`

// maxFilesLost is the most that FileWriterScript can write within the default mirror_max_age.
const maxFilesLost = int(time.Minute / (200 * time.Millisecond))

// A FileAudit checks the guarantees M1 and M2 for the files of FileWriterScript. WaitReady covers M3.
type FileAudit struct {
	Cluster *Cluster
	Group   string
	Journal string // The path on the host.
	Dir     string // The mirrored directory, relative to the top of its file system.

	checked   int             // The number of lines of the journal that the previous check has read.
	lastEvent uint64          // The sequence number of the latest event at that time.
	setAside  map[string]bool // The files that earlier checks have found set aside.
}

// Check looks for all files that were ever acknowledged. The group must be online, with a standby that is ready.
func (a *FileAudit) Check(ctx context.Context) (FileReport, error) {
	journal, err := os.ReadFile(a.Journal)
	if err != nil {
		return FileReport{}, err
	}
	names := strings.Fields(string(journal[:strings.LastIndexByte(string(journal), '\n')+1]))
	owner, hasFailedOver, err := a.readHistory(ctx)
	if err != nil {
		return FileReport{}, err
	}
	report := FileReport{Acknowledged: len(names) - a.checked}
	a.checked = len(names)

	var missing []string
	missingByRun := map[string]int{}
	for _, name := range names {
		run, _, _ := strings.Cut(name, "-")
		switch {
		case a.setAside[name]:
		case !containsItsName(filepath.Join(a.Cluster.mirrorDisk(owner), a.Dir, name)):
			missing = append(missing, name)
			missingByRun[run]++
		case missingByRun[run] > 0:
			report.Violation = fmt.Sprintf("%s has the file %s, but lacks an earlier one, so its copy is torn", owner, name)
		}
		if missingByRun[run] > maxFilesLost {
			report.Violation = fmt.Sprintf("%s lacks the files of more than a minute (M1)", owner)
		}
	}
	if len(missing) > 0 && !hasFailedOver {
		report.Violation = fmt.Sprintf("%s lacks the files %v, although no owner was lost (M1)", owner, missing)
	}

	// A member that has returned sets its files aside in its first comparison.
	if err := a.Cluster.waitUntil(ctx, "the missing files are set aside (M2)", func() (bool, string) {
		a.findSetAside()
		gone := slices.DeleteFunc(slices.Clone(missing), func(name string) bool { return a.setAside[name] })
		return len(gone) == 0, fmt.Sprint("no member has ", gone)
	}); err != nil {
		report.Violation = err.Error()
	}
	report.SetAside = len(missing)
	return report, ctx.Err()
}

// readHistory returns the owner of the group, and whether a lost owner was replaced since the previous check.
func (a *FileAudit) readHistory(ctx context.Context) (owner string, hasFailedOver bool, _ error) {
	st, err := a.Cluster.Status(ctx)
	if err != nil {
		return "", false, err
	}
	g, err := st.FindGroup(a.Group)
	if err != nil {
		return "", false, err
	}

	client := api.NewSocketClient(a.Cluster.socketPath(st.Node))
	defer client.Close()
	events, err := client.Events(ctx, a.lastEvent)
	for _, e := range events {
		hasFailedOver = hasFailedOver || e.Group == a.Group && e.Kind == string(cluster.CmdTakeover)
		a.lastEvent = e.Seq
	}
	return g.Owner, hasFailedOver, err
}

// findSetAside notes the complete files that the members keep as lost.
func (a *FileAudit) findSetAside() {
	if a.setAside == nil {
		a.setAside = map[string]bool{}
	}
	for _, node := range members {
		_ = filepath.WalkDir(filepath.Join(a.Cluster.mirrorDisk(node), ".had-mirror"), func(path string, _ fs.DirEntry, _ error) error {
			if strings.Contains(path, "/lost/") && containsItsName(path) {
				a.setAside[filepath.Base(path)] = true
			}
			return nil // The mirror may move files meanwhile.
		})
	}
}

// mirrorDisk returns the directory of the host that is the top of the file system with a node's mirrored directory.
func (c *Cluster) mirrorDisk(node string) string {
	if c.systems[node] != nil {
		return c.hostPath(node, "/")
	}
	return DataDisk(c.Lab.Node(node))
}

func containsItsName(path string) bool {
	content, _ := os.ReadFile(path)
	return string(content) == filepath.Base(path)+"\n"
}
