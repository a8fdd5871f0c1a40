package lab

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// An instrument that has to wait for the CPU would measure the scheduler. Instruments therefore use
// SCHED_DEADLINE, see sched(7), which guarantees them a share of each period and lets them reclaim unused
// time.
//
// SCHED_FIFO is unsuitable. The Go runtime sometimes waits for another thread by calling sched_yield, which
// never yields to a normal thread under that policy. The instrument then blocks the CPU for 950 ms, starves
// the agents and reports an outage. Under SCHED_DEADLINE, sched_yield sleeps until the next period.
const (
	instrumentShare  = 250 * time.Microsecond
	instrumentPeriod = 2 * time.Millisecond
)

// onInstrumentThread starts f on a dedicated real-time thread. f must sleep most of the time. The thread
// keeps normal priority if the process lacks the privilege or the kernel has no bandwidth left.
func onInstrumentThread(f func()) {
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			// The main thread never exits, so it would keep f's scheduling policy and network namespace forever.
			// Occupy it until f has started on another thread.
			started := make(chan struct{})
			onInstrumentThread(func() {
				close(started)
				f()
			})
			<-started
			runtime.UnlockOSThread()
			return
		}
		// The thread stays locked, so it exits with f and no other goroutine inherits its policy.
		_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_DEADLINE,
			Flags:   unix.SCHED_FLAG_RESET_ON_FORK | unix.SCHED_FLAG_RECLAIM,
			Runtime: uint64(instrumentShare), Deadline: uint64(instrumentPeriod), Period: uint64(instrumentPeriod)}, 0)
		f()
	}()
}

// A poller waits for sockets and a timer. It uses a timerfd because epoll_wait has only millisecond
// resolution.
type poller struct {
	epoll, timer, wake int
	events             [128]unix.EpollEvent
}

// newPoller returns a poller that ticks with the given period. If the period is zero, it ticks only after a
// call to arm.
func newPoller(period time.Duration) (*poller, error) {
	interval := unix.NsecToTimespec(int64(period))
	p := &poller{epoll: -1, timer: -1, wake: -1}
	var err error
	if p.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, err
	}
	if p.timer, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK); err == nil {
		err = unix.TimerfdSettime(p.timer, 0, &unix.ItimerSpec{Interval: interval, Value: interval}, nil)
	}
	if err == nil {
		p.wake, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	}
	if err == nil {
		err = p.add(p.timer, unix.EPOLLIN)
	}
	if err == nil {
		err = p.add(p.wake, unix.EPOLLIN)
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *poller) add(fd int, events uint32) error {
	return unix.EpollCtl(p.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: events, Fd: int32(fd)})
}

// arm schedules a single tick after d. It is for pollers without a period.
func (p *poller) arm(d time.Duration) {
	_ = unix.TimerfdSettime(p.timer, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
}

func (p *poller) modify(fd int, events uint32) error {
	return unix.EpollCtl(p.epoll, unix.EPOLL_CTL_MOD, fd, &unix.EpollEvent{Events: events, Fd: int32(fd)})
}

// wait blocks until a socket is ready, the timer ticks or stop is called. ready is valid until the next call.
func (p *poller) wait() (ready []unix.EpollEvent, tick, stop bool) {
	n, err := unix.EpollWait(p.epoll, p.events[:], -1)
	if err != nil {
		return nil, false, err != unix.EINTR
	}
	ready = p.events[:0:len(p.events)]
	for _, e := range p.events[:n] {
		switch int(e.Fd) {
		case p.timer:
			var b [8]byte
			unix.Read(p.timer, b[:])
			tick = true
		case p.wake:
			stop = true
		default:
			ready = append(ready, e) // This filters p.events in place.
		}
	}
	return ready, tick, stop
}

// stop makes wait return by incrementing the eventfd. It may be called from any goroutine.
func (p *poller) stop() { unix.Write(p.wake, []byte{1, 0, 0, 0, 0, 0, 0, 0}) }

func (p *poller) close() {
	for _, fd := range []int{p.epoll, p.timer, p.wake} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}
