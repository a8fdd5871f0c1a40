package health

import "golang.org/x/sys/windows"

// peerErrors are caused by the peer or by the network path to it. The syscall.ECONN* constants cannot be used
// here: on Windows they are placeholders that no system call returns.
var peerErrors = []error{windows.WSAECONNREFUSED, windows.WSAECONNRESET, windows.WSAECONNABORTED,
	windows.WSAEHOSTUNREACH, windows.WSAEHOSTDOWN}

// timeoutErrors mean that the peer did not respond.
var timeoutErrors = []error{windows.WSAETIMEDOUT}

// localErrors mean that this node lacked the resources, route or permission to send the request.
var localErrors = []error{
	windows.WSAEMFILE, windows.WSAENOBUFS, windows.WSAEADDRNOTAVAIL, windows.WSAEACCES, windows.WSAENETUNREACH,
	windows.WSAENETDOWN, windows.WSAEAFNOSUPPORT, windows.WSAEINVAL,
}
