package main

import (
	"context"
	"io"

	"golang.org/x/sys/windows/svc"
)

// serveAsWindowsService runs serve under the Windows service control manager.
func serveAsWindowsService(ctx context.Context, o options, stdout io.Writer) error {
	return svc.Run("", handlerFunc(func(requests <-chan svc.ChangeRequest, status chan<- svc.Status) bool {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- serve(ctx, o, stdout) }()
		status <- svc.Status{State: svc.Running, Accepts: svc.AcceptStop}
		for {
			select {
			case err := <-ended:
				return err != nil
			case r := <-requests:
				if r.Cmd == svc.Stop {
					status <- svc.Status{State: svc.StopPending}
					cancel()
				} else {
					status <- r.CurrentStatus
				}
			}
		}
	}))
}

// handlerFunc implements svc.Handler. It returns whether the service has failed.
type handlerFunc func(<-chan svc.ChangeRequest, chan<- svc.Status) bool

func (f handlerFunc) Execute(_ []string, r <-chan svc.ChangeRequest, s chan<- svc.Status) (bool, uint32) {
	if f(r, s) {
		return true, 1
	}
	return false, 0
}
