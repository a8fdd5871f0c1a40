package tomcat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
)

const (
	// javaWait is how long a start check waits for Java. A damaged Java exits much sooner, and a slow one is no fault.
	javaWait    = time.Second
	javaTimeout = time.Minute
	// javaRetryInterval applies after a failure, whose repair may be outside Java's directory.
	javaRetryInterval = 30 * time.Second
)

// A javaChecker runs `java -version` once for each state of a Java's files. The zero value is ready for use.
type javaChecker struct {
	mu     sync.Mutex
	latest *javaRun
}

type javaRun struct {
	stamp   string
	began   time.Time
	done    chan struct{}
	problem catalog.Message // It is valid once done is closed.

	// previous is the result of the run before this one, which holds until done is closed.
	previous catalog.Message
}

// check returns why the Java of an installation cannot start, or the zero Message.
func (c *javaChecker) check(in installation.Installation) catalog.Message {
	// The program runs outside the sandbox of the unit, so the service must not be able to choose or change it.
	if filepath.Base(in.Java) != "java" || !servicefs.IsRootsAlone(in.Java) {
		return catalog.Message{}
	}

	run := c.runIfOutdated(in)
	select {
	case <-run.done:
		return run.problem
	case <-time.After(time.Until(run.began.Add(javaWait))):
		return run.result()
	}
}

func (r *javaRun) isDone() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

func (r *javaRun) result() catalog.Message {
	if r.isDone() {
		return r.problem
	}
	return r.previous
}

// runIfOutdated returns the latest run, and begins another one if that is outdated.
func (c *javaChecker) runIfOutdated(in installation.Installation) *javaRun {
	stamp := in.User.Name + stampJava(in.Java)
	c.mu.Lock()
	defer c.mu.Unlock()

	next := &javaRun{stamp: stamp, began: time.Now(), done: make(chan struct{})}
	if run := c.latest; run != nil {
		isRetryDue := !run.result().IsZero() && time.Since(run.began) >= javaRetryInterval
		if !run.isDone() || run.stamp == stamp && !isRetryDue {
			return run
		}
		next.previous = run.problem
	}
	c.latest = next
	go func() {
		defer close(next.done)
		next.problem = runJava(in)
	}()
	return next
}

// stampJava returns a text that changes when a Java is updated or loses a file.
func stampJava(program string) (stamp string) {
	home := filepath.Dir(filepath.Dir(program))
	for _, pattern := range []string{"bin/java", "lib", "lib/modules", "lib/jvm.cfg", "lib/server/libjvm.so", "lib/*/server/libjvm.so"} {
		paths, _ := filepath.Glob(filepath.Join(home, pattern))
		for _, path := range paths {
			if info, err := os.Stat(path); err == nil {
				stamp += fmt.Sprintln(path, info.Size(), fsutil.ChangeTime(info).UnixNano())
			}
		}
	}
	return stamp
}

// runJava runs `java -version` as the service's user, or as nobody if the service starts as root.
func runJava(in installation.Installation) catalog.Message {
	ctx, cancel := context.WithTimeout(context.Background(), javaTimeout)
	defer cancel()
	var output proc.HeadBuffer
	cmd := exec.CommandContext(ctx, in.Java, "-Xmx32m", "-version")
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = proc.Environment(), &output, &output, time.Second

	if os.Geteuid() == 0 {
		const nobody = 65534
		account := &syscall.Credential{Uid: nobody, Gid: nobody}
		if uid, gid, groups, isKnown := in.Files.IDs(); isKnown && uid != 0 {
			account.Uid, account.Gid = uint32(uid), uint32(gid)
			for _, group := range groups {
				account.Groups = append(account.Groups, uint32(group))
			}
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: account}
	}

	// Only Java's own result counts. A kill, or a lack of processes or memory to start it, says nothing about its files.
	exit, hasExited := errors.AsType[*exec.ExitError](proc.Run(cmd))
	if !hasExited || exit.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL {
		return catalog.Message{}
	}
	said, _ := output.Text()
	return catalog.New(catalog.CheckJavaFails, "file", in.Java, "error", text.Abbreviate(text.WithoutBackticks(said), maxExceptionLength))
}
