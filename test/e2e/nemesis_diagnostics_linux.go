package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/manage/api"
)

// logSizes returns the current size of each log file, by path.
func (c *nemesisCluster) logSizes() map[string]int64 {
	sizes := map[string]int64{}
	for _, n := range c.Lab.Nodes() {
		logs, _ := filepath.Glob(n.Path("log", "*"))
		for _, path := range logs {
			if i, err := os.Stat(path); err == nil {
				sizes[path] = i.Size()
			}
		}
	}
	return sizes
}

// saveDiagnostics saves the measurements, status and logs of a failed round, and returns their directory. The
// cluster must still exist. Data that is unavailable is omitted.
func (n Nemesis) saveDiagnostics(ctx context.Context, c *nemesisCluster, out Round, logOffsets map[string]int64) string {
	dir := filepath.Join(n.DiagnosticsDir, fmt.Sprintf("seed-%d-round-%d", out.Seed, out.Round))
	errs := []error{os.MkdirAll(dir, 0o755)}
	saveJSON := func(name string, v any) {
		b, err := json.MarshalIndent(v, "", "  ")
		errs = append(errs, err, os.WriteFile(filepath.Join(dir, name), b, 0o644))
	}
	saveJSON("round.json", out)
	errs = append(errs, os.WriteFile(filepath.Join(dir, "cluster.toml"), []byte(c.configFor(out.Plan)), 0o644))
	since := c.Client.Marked()
	if assigned, err := c.Observer.Report(since); err == nil {
		saveJSON("addresses.json", assigned)
	}
	if answered, err := c.Prober.Report(since); err == nil {
		saveJSON("answers.json", answered)
	}
	if run, err := readRunIntervals(c.runLogDir, monotonicNow()-time.Since(since)); err == nil {
		text := ""
		for _, s := range run { // Use wall-clock times, for comparison with the logs.
			at := func(d time.Duration) string { return time.Now().Add(d - monotonicNow()).Format("15:04:05.000") }
			text += fmt.Sprintf("%s %s %s pid %d\n", at(s.from), at(s.to), s.node, s.pid)
		}
		errs = append(errs, os.WriteFile(filepath.Join(dir, "exclusive.txt"), []byte(text), 0o644))
	}
	for _, node := range c.Lab.Nodes() {
		if st, err := c.statusOf(ctx, node.Name); err == nil {
			saveJSON("status-"+node.Name+".json", st)
		} else {
			saveJSON("status-"+node.Name+".json", err.Error())
		}
		logs, _ := filepath.Glob(node.Path("log", "*"))
		for _, path := range logs {
			errs = append(errs, copyFromOffset(path, logOffsets[path], filepath.Join(dir, node.Name+"-"+filepath.Base(path))))
		}
		errs = append(errs, c.saveKernelState(ctx, node.Name, dir))
	}
	client := api.NewSocketClient(c.socketPath(c.lastNode()))
	defer client.Close()
	if e, err := client.Events(ctx, 0); err == nil {
		saveJSON("events.json", e[max(0, len(e)-100):])
	}
	if err := errors.Join(errs...); err != nil {
		n.Log(fmt.Sprintf("keeping the logs of round %d: %v", out.Round, err))
	}
	return dir
}

// saveKernelState writes a node's addresses, nftables rules and processes to a file in dir.
func (c *nemesisCluster) saveKernelState(ctx context.Context, node, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	script := "ip -d addr; nft list ruleset; for p in $(ip netns pids $(basename " + c.Lab.Node(node).NetNS() + ")); do " +
		"echo $p $(grep State /proc/$p/status) $(tr '\\0' ' ' </proc/$p/cmdline); done"
	out, err := c.Lab.Node(node).Command(ctx, "sh", "-c", script).CombinedOutput()
	if err != nil {
		out = append(out, []byte(err.Error())...)
	}
	return os.WriteFile(filepath.Join(dir, node+"-kernel.txt"), out, 0o644)
}

func copyFromOffset(from string, at int64, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Seek(at, io.SeekStart); err != nil {
		return err
	}
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, f)
	return errors.Join(err, out.Close())
}
