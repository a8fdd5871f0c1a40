//go:build unix

package health

import "syscall"

// peerErrors are caused by the peer or by the network path to it. EHOSTUNREACH is included because it means
// that ARP or neighbor discovery got no reply.
var peerErrors = []error{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EHOSTUNREACH,
	syscall.EHOSTDOWN, syscall.EPIPE}

// timeoutErrors mean that the peer did not respond.
var timeoutErrors = []error{syscall.ETIMEDOUT}

// localErrors mean that this node lacked the resources, route or permission to send the request.
var localErrors = []error{
	syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL, syscall.EACCES,
	syscall.EPERM, syscall.ENETUNREACH, syscall.ENETDOWN, syscall.EAFNOSUPPORT, syscall.EINVAL,
}
