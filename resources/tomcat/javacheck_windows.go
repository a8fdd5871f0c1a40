package tomcat

// A javaChecker is empty, because a stopped Tomcat is checked only on Linux.
type javaChecker struct{}
