package deployer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/deploy"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/text"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/resources/systemd"
)

// jobArgument is the first argument of the process that carries out a job.
const jobArgument = "__deploy"

// init turns this process into that of a job before the program can read any configuration or key.
func init() {
	if len(os.Args) != 4 || os.Args[1] != jobArgument {
		return
	}
	if err := (deploy.Store{Dir: os.Args[2]}).Serve(os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// delegate carries out a job in a process with normal priority, outside the sandbox of had.service.
func (c Config) delegate(ctx context.Context, job deploy.Job) (deploy.Result, error) {
	return deploy.Delegate(c.RunDir, job, func(jobFile string) error {
		args := []string{jobArgument, c.Store.Dir, jobFile}
		if isSandboxed() {
			program, err := os.Executable()
			if err != nil {
				return err
			}
			return systemd.RunFileCommand(ctx, "had-deploy", append([]string{program}, args...), jobTimeout)
		}

		var output strings.Builder
		cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
		cmd.Env, cmd.Stderr = proc.Environment(), &output
		if err := proc.Run(cmd); err != nil {
			return fmt.Errorf("running the installation process: %w: %s", err, text.Abbreviate(output.String(), 300))
		}
		return nil
	})
}

// isSandboxed reports whether systemd has made the system directories read-only for this process and its children.
func isSandboxed() bool {
	_, err := os.Stat("/run/systemd/system") // See sd_booted(3).
	return err == nil && os.Geteuid() == 0 && errors.Is(unix.Access("/usr", unix.W_OK), unix.EROFS)
}

// findTarget describes the installation of a resource, which need not run.
func findTarget(ctx context.Context, spec resources.Spec) (deploy.Target, error) {
	in, err := driver.DescribeInstallation(ctx, spec)
	if err != nil {
		return deploy.Target{}, fmt.Errorf("finding the files of resource %s: %w", spec.Name, err)
	}
	if in.Kind == "" {
		if in.User, err = driver.ConfiguredUser(ctx, spec); err != nil {
			return deploy.Target{}, fmt.Errorf("finding the user of resource %s: %w", spec.Name, err)
		}
	}
	dirs := spec.DeployDirs
	if spec.CatalinaBase != "" {
		dirs = append(slices.Clone(dirs), spec.CatalinaBase)
	}
	target := deploy.NewTarget(in, dirs)

	_, target.StartedAt, err = driver.OldestProcess(ctx, spec)
	return target, err
}

func reloadSystemd(ctx context.Context) error { return systemd.Reload(ctx) }
