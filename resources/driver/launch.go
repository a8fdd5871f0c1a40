package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"hacluster/internal/proc"
	"hacluster/internal/secret"
	"hacluster/resources"
	"hacluster/resources/ocf"
)

// errNoStateDir: the node has not set a directory for pid file and log.
var errNoStateDir = errors.New("state directory is missing")

// launch writes the record, forks into the new cgroup and completes the record.
func (d *process) launch(epoch uint64) error {
	out, err := proc.OpenLog(d.file(".log"), d.log)
	if err != nil {
		return err
	}
	defer out.Close()
	r := Record{Group: d.spec.Group, Resource: d.spec.Name, Instance: NewInstance(),
		Boot: d.pid.Boot, Epoch: epoch}
	if r.Cgroup, err = proc.NewCgroup(d.spec.Name + "-" + r.Instance[:12]); err != nil {
		d.log.Info("no cgroup of its own, using the process group", "reason", err)
	}
	if err := d.pid.Write(r); err != nil {
		return errors.Join(err, d.forget(r))
	}
	cmd, err := command(context.Background(), d.spec, d.spec.Command, epoch)
	if err != nil {
		return errors.Join(err, d.forget(r))
	}
	cmd.Env = append(cmd.Env, r.Mark(), d.pid.Home())
	cmd.Stdout, cmd.Stderr = out, out
	if err := startIn(cmd, &r); err != nil {
		return errors.Join(err, d.forget(r))
	}
	main, err := proc.Identify(cmd.Process.Pid)
	if err != nil { // not reaped yet, so it must exist
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return errors.Join(err, d.undo(r))
	}
	r.PID, r.Start = main.PID, main.Start
	reaped := make(chan struct{})
	d.mu.Lock()
	d.child, d.reaped = main, reaped
	d.mu.Unlock()
	go d.reap(cmd, main, reaped) // ends with the child, which may outlive this object, so nothing can join it
	if err := d.pid.Write(r); err != nil {
		return errors.Join(err, d.undo(r))
	}
	d.log.Info("process started", "pid", r.PID, "epoch", epoch, "cgroup", r.Cgroup)
	return nil
}

// reap reads the exit status of a child and stores for Status how it ended.
func (d *process) reap(cmd *exec.Cmd, main proc.ID, reaped chan struct{}) {
	defer close(reaped)
	_ = cmd.Wait()
	how := ""
	if cmd.ProcessState != nil {
		how = describe(cmd.ProcessState)
	}
	d.mu.Lock()
	clear(d.exits)
	d.exits[main] = how
	d.mu.Unlock()
}

// undo stops a start that cannot be recorded completely. The record stays unless all processes are proven gone, so
// that a kill finds them (S2).
func (d *process) undo(r Record) error {
	ctx, cancel := context.WithTimeout(context.Background(), d.spec.StopBudget)
	defer cancel()
	if err := d.killAll(ctx, r); err != nil {
		return err
	}
	return d.forget(r)
}

// forget removes what launch created before there was a process.
func (d *process) forget(r Record) error {
	return errors.Join(r.Family().Remove(), d.pid.Remove())
}

// command builds the call of a program: in a session of its own, as the configured user, with a minimal environment.
// The program survives the agent.
func command(ctx context.Context, s resources.Spec, argv []string, epoch uint64) (*exec.Cmd, error) {
	path, err := Find(argv[0])
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, path, argv[1:]...)
	if cmd.Dir = s.Dir; cmd.Dir == "" {
		cmd.Dir = filepath.VolumeName(path) + string(filepath.Separator)
	}
	var env []string
	if cmd.SysProcAttr, env, err = Account(s.User); err != nil {
		return nil, err
	}
	cmd.Env = environment(s, epoch, env)
	for name, file := range s.Agent.Secrets {
		value, err := secret.Read(file)
		if err != nil {
			return nil, fmt.Errorf("reading the secret %s: %w", name, err)
		}
		cmd.Env = append(cmd.Env, ocf.ParamVariable(name)+"="+value)
	}
	return cmd, nil
}

// hidden are the values that must not become part of the history. Only those parameters of an agent are secret that
// stand in files.
func hidden(s resources.Spec) map[string]string {
	values := map[string]string{}
	maps.Copy(values, s.ProbeSecrets)
	for name, value := range s.Env { // order-free: fills another map
		ours := name == "HAD_NODE" || name == "HAD_GROUP" || name == "HAD_RESOURCE" // "tomcat" is in many a line
		if s.Kind != resources.KindOCF && !ours && (len(value) >= secret.MinRedactLength || secret.IsSensitiveName(name)) {
			values[name] = value
		}
	}
	for name, file := range s.Agent.Secrets {
		values[name], _ = secret.Read(file) // without it no command runs
	}
	return values
}

// environment returns the whole environment of a resource; it contains nothing of the agent's own.
func environment(s resources.Spec, epoch uint64, base []string) []string {
	env := slices.Clone(base)
	for k, v := range s.Env {
		env = append(env, k+"="+v)
	}
	slices.Sort(env[len(base):])
	return append(env, "HAD_GROUP="+s.Group, "HAD_RESOURCE="+s.Name, "HAD_EPOCH="+strconv.FormatUint(epoch, 10))
}
