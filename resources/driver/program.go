package driver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"hacluster/internal/base/secret"
	"hacluster/resources"
	"hacluster/resources/ocf"
)

// wasNotExecuted reports whether err means that a command never ran, because its program or user is missing
// or access was denied.
func wasNotExecuted(err error) bool {
	var name user.UnknownUserError
	var id user.UnknownUserIdError
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.As(err, &name) ||
		errors.As(err, &id)
}

// newCommand prepares a program to run as the configured user with a minimal environment. The program gets
// its own session, so it survives the agent.
func newCommand(ctx context.Context, s resources.Spec, argv []string, epoch uint64) (*exec.Cmd, error) {
	path, err := lookPath(argv[0])
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, path, argv[1:]...)
	cmd.Dir = s.Dir
	if cmd.Dir == "" {
		cmd.Dir = filepath.VolumeName(path) + string(filepath.Separator)
	}
	var env []string
	if cmd.SysProcAttr, env, err = attributesForUser(s.User); err != nil {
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

// environment returns base followed by the configured variables and the HAD_ variables.
func environment(s resources.Spec, epoch uint64, base []string) []string {
	env := slices.Clone(base)
	for k, v := range s.Env {
		env = append(env, k+"="+v)
	}
	slices.Sort(env[len(base):])
	return append(env, "HAD_GROUP="+s.Group, "HAD_RESOURCE="+s.Name, "HAD_EPOCH="+strconv.FormatUint(epoch, 10))
}
