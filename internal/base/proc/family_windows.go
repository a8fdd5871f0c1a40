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

// Family identifies the processes that belong to one start of a program. They are in a job object whose name
// is derived from Mark. Windows keeps that name only while a handle to the job is open, so the first process
// inherits a handle and passes it on to its children.
type Family struct {
	Main   ID     // has PID 0 if the main process is unknown
	Cgroup string // not used on Windows
	Mark   string // NAME=VALUE pair that all members inherit in their environment
}

// NewCgroup returns an empty name, because Windows uses a job object that needs no preparation.
func NewCgroup(string) (string, error) { return "", nil }

// openJob returns an inheritable handle to the job object, and creates the job if it does not exist.
func (f Family) openJob() (windows.Handle, error) {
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

// Start starts cmd as the first process of the family.
func (f Family) Start(cmd *exec.Cmd) error {
	job, err := f.openJob()
	if err != nil {
		return err
	}
	defer windows.CloseHandle(job)
	cmd.SysProcAttr.AdditionalInheritedHandles = []syscall.Handle{syscall.Handle(job)}
	return startInJob(job, cmd)
}

// Hold keeps the job object and its name alive until release is called.
func (f Family) Hold() (release func(), err error) {
	job, err := f.openJob()
	if err != nil {
		return nil, err
	}
	// Some programs start their children outside any job, and fail if the job forbids that.
	info := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{}
	info.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_BREAKAWAY_OK
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("setting the limits of a job object: %w", err), windows.CloseHandle(job))
	}
	return func() { windows.CloseHandle(job) }, nil
}

// Join adds a running process and its future children to the family. The error is syscall.ESRCH if the
// process has exited.
func (f Family) Join(p ID) error {
	return f.withHandles(p, windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, func(job, process windows.Handle) error {
		return windows.AssignProcessToJobObject(job, process)
	})
}

// ShareHandle gives a process a handle to the job, so that the job's name lasts as long as the process. The
// error is syscall.ESRCH if the process has exited.
func (f Family) ShareHandle(p ID) error {
	const query = 0x0004 // JOB_OBJECT_QUERY
	return f.withHandles(p, windows.PROCESS_DUP_HANDLE, func(job, process windows.Handle) error {
		var theirs windows.Handle
		return windows.DuplicateHandle(windows.CurrentProcess(), job, process, &theirs, query, false, 0)
	})
}

// withHandles calls do with handles to the job and the process. It ignores an error of do if the process is exiting.
func (f Family) withHandles(p ID, access uint32, do func(job, process windows.Handle) error) error {
	process, err := p.open(access)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(process)
	job, err := f.openJob()
	if err != nil {
		return err
	}
	defer windows.CloseHandle(job)
	if err := do(job, process); err != nil && !isExiting(process) {
		return fmt.Errorf("adding process %d to a job object: %w", p.PID, err)
	}
	return nil
}

// StartIsolated starts cmd in a new job object, which is terminated when the context of cmd is done. If cmd
// exits normally, its children keep running. The caller must call release after cmd.Wait.
func StartIsolated(cmd *exec.Cmd) (release func(), err error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return func() {}, fmt.Errorf("creating a job object: %w", err)
	}
	cmd.Cancel = func() error { return windows.TerminateJobObject(job, 1) }
	return func() { windows.CloseHandle(job) }, startInJob(job, cmd)
}

// Run runs a short-lived program and then kills any processes that it left behind. cmd.Process is nil if the
// program could not be started.
func Run(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	release, err := StartIsolated(cmd)
	defer release()
	if err != nil {
		return err
	}
	defer cmd.Cancel()
	return cmd.Wait()
}

// consoleMu is held while this process changes its handling of Ctrl+C or is attached to another console.
var consoleMu sync.Mutex

// interruptWindow is far longer than Windows needs to deliver Ctrl+C.
const interruptWindow = 50 * time.Millisecond

// ignoreInterrupts sets whether this process and its future children ignore Ctrl+C. It does nothing if the
// process has a console, because the user must be able to interrupt it there.
func ignoreInterrupts(ignore bool) {
	var flag uintptr
	if ignore {
		flag = 1
	}
	if _, err := windows.GetConsoleCP(); err != nil {
		setConsoleCtrlHandler.Call(0, flag)
	}
}

// startInJob starts cmd suspended and resumes it inside the job, so that no child can escape.
func startInJob(job windows.Handle, cmd *exec.Cmd) error {
	cmd.SysProcAttr.CreationFlags |= windows.CREATE_SUSPENDED
	consoleMu.Lock()
	ignoreInterrupts(false)
	err := cmd.Start()
	ignoreInterrupts(true)
	consoleMu.Unlock()
	if err != nil {
		return err
	}
	if err := assignAndResume(job, cmd.Process.Pid); err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return err
	}
	return nil
}

// assignAndResume assigns a suspended process to a job and resumes it.
func assignAndResume(job windows.Handle, pid int) error {
	h, _, err := openProcess(pid, windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE|windows.PROCESS_SUSPEND_RESUME)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(h)
	if err := windows.AssignProcessToJobObject(job, h); err != nil {
		return fmt.Errorf("adding process %d to a job object: %w", pid, err)
	}
	if status, _, _ := ntResumeProcess.Call(uintptr(h)); status != 0 {
		return fmt.Errorf("resuming process %d: %w", pid, windows.NTStatus(status))
	}
	return nil
}

// maxListedMembers limits the result of Members. A truncated list still shows that the family is not empty.
const maxListedMembers = 1000

// Members lists the live processes of the family.
func (f Family) Members() ([]ID, error) {
	job, err := f.openJob()
	if err != nil {
		return nil, err
	}
	defer windows.CloseHandle(job)
	var list struct { // JOBOBJECT_BASIC_PROCESS_ID_LIST
		assigned, listed uint32
		pids             [maxListedMembers]uintptr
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

// IsEmpty reports whether all processes of the family have exited. It returns false with any error.
func (f Family) IsEmpty() (bool, error) {
	all, err := f.Members()
	return err == nil && len(all) == 0, err
}

// RequestStop sends Ctrl+C to all processes that share the console of the main process. It fails if the
// calling process has a console.
func (f Family) RequestStop(syscall.Signal) error {
	consoleMu.Lock()
	defer consoleMu.Unlock()
	ignoreInterrupts(true)
	if ok, _, err := attachConsole.Call(uintptr(f.Main.PID)); ok == 0 {
		return fmt.Errorf("opening the console of process %d: %w", f.Main.PID, err)
	}
	defer freeConsole.Call()
	defer time.Sleep(interruptWindow) // This process also receives the event and must still ignore it then.
	return windows.GenerateConsoleCtrlEvent(windows.CTRL_C_EVENT, 0)
}

// Kill terminates all processes of the job object.
func (f Family) Kill() {
	if job, err := f.openJob(); err == nil {
		_ = windows.TerminateJobObject(job, 1)
		windows.CloseHandle(job)
	}
}

// Remove does nothing, because Windows deletes an unused job object automatically.
func (f Family) Remove() error { return nil }
