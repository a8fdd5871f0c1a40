package proc

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	ntResumeProcess       = windows.NewLazySystemDLL("ntdll.dll").NewProc("NtResumeProcess")
	kernel32              = windows.NewLazySystemDLL("kernel32.dll")
	attachConsole         = kernel32.NewProc("AttachConsole")
	freeConsole           = kernel32.NewProc("FreeConsole")
	setConsoleCtrlHandler = kernel32.NewProc("SetConsoleCtrlHandler")
)

// Family is the processes of one start of a program: a job object, whose name is made from the mark. The name is known
// for as long as somebody has a handle of the job. The first process inherits one, and hands it on to what it starts.
type Family struct {
	Main   ID     // PID 0: not known
	Cgroup string // not used on Windows
	Mark   string // NAME=VALUE in the environment of all
}

// NewCgroup returns nothing: a job object needs no preparation.
func NewCgroup(string) (string, error) { return "", nil }

// job opens the job object, or makes an empty one. Children can inherit the handle.
func (f Family) job() (windows.Handle, error) {
	_, mark, _ := strings.Cut(f.Mark, "=")
	name, err := windows.UTF16PtrFromString(`Global\` + CgroupPrefix + mark)
	if err != nil {
		return 0, err
	}
	inherited := &windows.SecurityAttributes{InheritHandle: 1}
	inherited.Length = uint32(unsafe.Sizeof(*inherited))
	job, err := windows.CreateJobObject(inherited, name)
	if err != nil {
		return 0, fmt.Errorf("opening the job object of a program: %w", err)
	}
	return job, nil
}

// Start starts the first process.
func (f Family) Start(cmd *exec.Cmd) error {
	job, err := f.job()
	if err != nil {
		return err
	}
	defer windows.CloseHandle(job)
	cmd.SysProcAttr.AdditionalInheritedHandles = []syscall.Handle{syscall.Handle(job)}
	return startIn(job, cmd)
}

// Hold keeps the job object, and with it its name, until release is called.
func (f Family) Hold() (release func(), err error) {
	job, err := f.job()
	if err != nil {
		return nil, err
	}
	// Some programs start others outside of any job, and would fail where they may not.
	info := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{}
	info.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_BREAKAWAY_OK
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("setting the limits of a job object: %w", err), windows.CloseHandle(job))
	}
	return func() { windows.CloseHandle(job) }, nil
}

// Join adds a process that runs already. What it starts from now on belongs to the family, too. The error is
// syscall.ESRCH when it has ended.
func (f Family) Join(p ID) error {
	return f.with(p, windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, func(job, process windows.Handle) error {
		return windows.AssignProcessToJobObject(job, process)
	})
}

// ShareHandle gives a process a handle of the job, so that the name lasts as long as the process. Errors are as in Join.
func (f Family) ShareHandle(p ID) error {
	const query = 0x0004 // JOB_OBJECT_QUERY
	return f.with(p, windows.PROCESS_DUP_HANDLE, func(job, process windows.Handle) error {
		var theirs windows.Handle
		return windows.DuplicateHandle(windows.CurrentProcess(), job, process, &theirs, query, false, 0)
	})
}

func (f Family) with(p ID, access uint32, do func(job, process windows.Handle) error) error {
	process, err := p.open(access)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(process)
	job, err := f.job()
	if err != nil {
		return err
	}
	defer windows.CloseHandle(job)
	if err := do(job, process); err != nil && !ended(process) {
		return fmt.Errorf("putting process %d into a job object: %w", p.PID, err)
	}
	return nil
}

// StartIsolated starts a command that is killed with all that it has started when its context ends. What it leaves behind
// at its own end runs on. Call end after Wait.
func StartIsolated(cmd *exec.Cmd) (end func(), err error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return func() {}, fmt.Errorf("making a job object: %w", err)
	}
	cmd.Cancel = func() error { return windows.TerminateJobObject(job, 1) }
	return func() { windows.CloseHandle(job) }, startIn(job, cmd)
}

// Run runs a short program with everything that it starts, which ends with it. cmd.Process is nil when the program
// could not be started.
func Run(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	end, err := StartIsolated(cmd)
	defer end()
	if err != nil {
		return err
	}
	defer cmd.Cancel()
	return cmd.Wait()
}

// console is held while this process treats Ctrl+C differently, or is at another console.
var console sync.Mutex

// interruptWindow is far longer than Windows needs to deliver Ctrl+C.
const interruptWindow = 50 * time.Millisecond

// ignoreInterrupts has this process ignore Ctrl+C, or not. Children inherit that. A process at a console of its own
// leaves it as it is: there a person types Ctrl+C.
func ignoreInterrupts(yes uintptr) {
	if _, err := windows.GetConsoleCP(); err != nil {
		setConsoleCtrlHandler.Call(0, yes)
	}
}

// startIn starts a process in a job. It is suspended until it is there, so that nothing escapes.
func startIn(job windows.Handle, cmd *exec.Cmd) error {
	cmd.SysProcAttr.CreationFlags |= windows.CREATE_SUSPENDED
	console.Lock()
	ignoreInterrupts(0)
	err := cmd.Start()
	ignoreInterrupts(1)
	console.Unlock()
	if err != nil {
		return err
	}
	if err := enter(job, cmd.Process.Pid); err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return err
	}
	return nil
}

// enter puts a suspended process into a job and resumes it.
func enter(job windows.Handle, pid int) error {
	h, _, err := open(pid, windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE|windows.PROCESS_SUSPEND_RESUME)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(h)
	if err := windows.AssignProcessToJobObject(job, h); err != nil {
		return fmt.Errorf("putting process %d into a job object: %w", pid, err)
	}
	if status, _, _ := ntResumeProcess.Call(uintptr(h)); status != 0 {
		return fmt.Errorf("resuming process %d: %w", pid, windows.NTStatus(status))
	}
	return nil
}

// mostMembers is how many processes are listed. While there are more, the family is not gone.
const mostMembers = 1000

// Members lists the processes.
func (f Family) Members() ([]ID, error) {
	job, err := f.job()
	if err != nil {
		return nil, err
	}
	defer windows.CloseHandle(job)
	var list struct { // JOBOBJECT_BASIC_PROCESS_ID_LIST
		assigned, listed uint32
		pids             [mostMembers]uintptr
	}
	err = windows.QueryInformationJobObject(job, windows.JobObjectBasicProcessIdList, uintptr(unsafe.Pointer(&list)),
		uint32(unsafe.Sizeof(list)), nil)
	if err != nil && !errors.Is(err, windows.ERROR_MORE_DATA) {
		return nil, fmt.Errorf("listing the processes of a job object: %w", err)
	}
	var all []ID
	for _, pid := range list.pids[:list.listed] {
		id, err := Identify(int(pid))
		if errors.Is(err, syscall.ESRCH) {
			continue
		}
		if err != nil {
			return all, err
		}
		if alive, err := id.Alive(); err != nil || alive {
			all = append(all, id)
		}
	}
	return all, nil
}

// IsEmpty reports whether no process is left.
func (f Family) IsEmpty() (bool, error) {
	all, err := f.Members()
	return err == nil && len(all) == 0, err
}

// RequestStop sends Ctrl+C to all processes at the console of the main one. It fails when this process has a console itself.
func (f Family) RequestStop(syscall.Signal) error {
	console.Lock()
	defer console.Unlock()
	ignoreInterrupts(1)
	if ok, _, err := attachConsole.Call(uintptr(f.Main.PID)); ok == 0 {
		return fmt.Errorf("opening the console of process %d: %w", f.Main.PID, err)
	}
	defer freeConsole.Call()
	defer time.Sleep(interruptWindow) // this process receives it too, and has to ignore it
	return windows.GenerateConsoleCtrlEvent(windows.CTRL_C_EVENT, 0)
}

// Kill kills all at once.
func (f Family) Kill() {
	if job, err := f.job(); err == nil {
		_ = windows.TerminateJobObject(job, 1)
		windows.CloseHandle(job)
	}
}

// Remove does nothing: a job object ends with its last process.
func (f Family) Remove() error { return nil }
