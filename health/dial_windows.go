package health

import "golang.org/x/sys/windows"

// peerErrors: see dial_linux.go. Go has invented the syscall.ECONN... names for Windows; no call returns them.
var peerErrors = []error{windows.WSAECONNREFUSED, windows.WSAECONNRESET, windows.WSAECONNABORTED,
	windows.WSAEHOSTUNREACH, windows.WSAEHOSTDOWN}

// timeoutErrors mean that nobody answered.
var timeoutErrors = []error{windows.WSAETIMEDOUT}

// localErrors are shortages and prohibitions of this node.
var localErrors = []error{
	windows.WSAEMFILE, windows.WSAENOBUFS, windows.WSAEADDRNOTAVAIL, windows.WSAEACCES, windows.WSAENETUNREACH,
	windows.WSAENETDOWN, windows.WSAEAFNOSUPPORT, windows.WSAEINVAL,
}
