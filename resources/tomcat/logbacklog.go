package tomcat

import (
	"bufio"
	"bytes"
	"io"
)

const (
	maxBacklogLineBytes = 16 << 10 // The rest of a longer line is ignored.
	// maxBacklogLines limits the time for parsing, because the service can write lines that look like Tomcat's.
	maxBacklogLines = 20_000
)

// parseBacklog parses only the messages of Tomcat's container and their stack traces, which is much faster than parsing
// all that an application logs. It returns the number of bytes up to the end of the last complete line.
func (p *logParser) parseBacklog(log io.Reader) (consumed int64) {
	lines := bufio.NewReaderSize(log, maxBacklogLineBytes)
	isTomcats, startsLine := true, true // The backlog may continue a message.
	for parsed := 0; ; {
		line, err := lines.ReadSlice('\n')
		if err != nil && err != bufio.ErrBufferFull {
			return consumed
		}
		consumed += int64(len(line))

		// A message begins with its date. The first other message is parsed too, because it ends a stack trace.
		isWanted := isTomcats
		if startsLine && '0' <= line[0] && line[0] <= '9' {
			isTomcats = isContainerMessage(line)
		}
		if startsLine && (isWanted || isTomcats) && parsed < maxBacklogLines {
			p.parseServerLine(string(bytes.TrimRight(line, "\r\n")))
			parsed++
		}
		startsLine = err == nil
	}
}

// isContainerMessage reports whether a line begins a message of Tomcat itself. Two of its classes log for an application: the
// calls of ServletContext.log, and the exceptions of requests.
func isContainerMessage(line []byte) bool {
	_, class, found := bytes.Cut(line, []byte("] org.apache.catalina."))
	return found && !bytes.HasPrefix(class, []byte("core.ApplicationContext.log ")) && !bytes.HasPrefix(class, []byte("core.StandardWrapperValve.invoke "))
}
