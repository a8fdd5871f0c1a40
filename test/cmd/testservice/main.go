// Command testservice is a fast-starting replacement for Tomcat in tests. It answers AJP CPING and serves
// these HTTP paths:
//
//	/               responds with "node=NAME pid=PID epoch=EPOCH"
//	/slow           responds like / after 3 seconds
//	/big            sends 20 MB over 3 seconds
//	/health         returns 500 while the -database-away file exists, or hangs if it contains "hang"
//	/session        counts the requests of each session
//	/files/NAME     stores (PUT) or removes (DELETE) a file in the -files directory
//	/hang           makes the service accept connections without responding (also SIGUSR1)
//	/resume         undoes /hang (also SIGUSR2)
//	/out-of-memory  exits with code 3, like a JVM with -XX:+ExitOnOutOfMemoryError
//
// Flags make it start late, keep a data file or ignore SIGTERM.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// slowResponseDelay is how long /slow and /big take.
const slowResponseDelay = 3 * time.Second

type options struct {
	name, listen, ajp       string
	epoch, databaseDownFile string
	dataFile, filesDir      string
	locksData               bool
	startDelay              time.Duration
	ignoreTerm              bool
	service                 bool
}

func run(args []string, stdout, stderr io.Writer) int {
	var o options
	fs := flag.NewFlagSet("testservice", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.StringVar(&o.name, "name", os.Getenv("HAD_NODE"), "node `name` to include in responses")
	fs.StringVar(&o.listen, "listen", ":8080", "`address` of the HTTP port")
	fs.StringVar(&o.ajp, "ajp", "", "`address` of the AJP port (default: no AJP)")
	fs.StringVar(&o.epoch, "epoch", os.Getenv("HAD_EPOCH"), "`epoch` to include in responses")
	fs.StringVar(&o.databaseDownFile, "database-away", "",
		"make /health return 500 while this `file` exists, or hang if it contains \"hang\"")
	fs.StringVar(&o.dataFile, "data", "", "keep appending the node name to this `file`, and respond to nothing during a write")
	fs.StringVar(&o.filesDir, "files", "", "accept uploads into this `directory`")
	fs.BoolVar(&o.locksData, "lock", false, "wait for a lock on the -data file before listening")
	fs.DurationVar(&o.startDelay, "start-delay", 0, "time to wait before listening")
	fs.BoolVar(&o.ignoreTerm, "ignore-term", false, "do not stop on SIGTERM")
	fs.BoolVar(&o.service, "service", false, "run as a Windows service and append the start time to the node name")
	if err := fs.Parse(args); err != nil {
		return 2
	}
	serveFunc := serve
	if o.service {
		serveFunc = serveAsWindowsService
		o.name = fmt.Sprintf("%s-%d", o.name, time.Now().UnixMilli())
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	term := make(chan os.Signal, 4)
	signal.Notify(term, syscall.SIGTERM, os.Interrupt)
	defer signal.Stop(term)
	go func() {
		for s := range term {
			if !o.ignoreTerm {
				cancel()
				return
			}
			fmt.Fprintln(stderr, "ignored:", s)
		}
	}()
	if err := serveFunc(ctx, o, stdout); err != nil {
		fmt.Fprintln(stderr, "testservice:", err)
		return 1
	}
	return 0
}

// serve runs the service until ctx is done, even if the service is hanging.
func serve(ctx context.Context, o options, stdout io.Writer) error {
	select {
	case <-ctx.Done():
		return nil
	case <-time.After(o.startDelay):
	}
	h := newHangSwitch()
	stop := h.handleSignals()
	defer stop()
	if o.dataFile != "" {
		if err := startWriting(ctx, o, h); err != nil {
			return err
		}
	}
	srv := &http.Server{Handler: h.withServerOptions(newHandler(o, h)), DisableGeneralOptionsHandler: true,
		ReadHeaderTimeout: 10 * time.Second}
	ln, err := net.Listen("tcp", o.listen)
	if err != nil {
		return fmt.Errorf("listening for HTTP: %w", err)
	}
	failed := make(chan error, 2)
	go func() { failed <- srv.Serve(ln) }()
	if o.ajp != "" {
		aln, err := net.Listen("tcp", o.ajp)
		if err != nil {
			srv.Close()
			return fmt.Errorf("listening for AJP: %w", err)
		}
		defer aln.Close()
		go func() { failed <- serveAJP(aln, h) }()
	}
	fmt.Fprintf(stdout, "serving node=%s on %s\n", o.name, ln.Addr())
	select {
	case <-ctx.Done():
		return srv.Close()
	case err := <-failed:
		if errors.Is(err, http.ErrServerClosed) {
			return nil
		}
		return errors.Join(err, srv.Close())
	}
}

func newHandler(o options, h *hangSwitch) http.Handler {
	mux := http.NewServeMux()
	body := fmt.Sprintf("node=%s pid=%d epoch=%s\n", o.name, os.Getpid(), o.epoch)
	serveRoot := func(w http.ResponseWriter, r *http.Request) {
		if h.waitUntilResumed(r.Context().Done()) {
			io.WriteString(w, body)
		}
	}
	mux.HandleFunc("/", serveRoot)
	mux.Handle("/session", &sessionCounter{node: o.name, hang: h, requests: map[string]int{}})
	if o.filesDir != "" {
		mux.Handle("PUT /files/{name}", fileStore(o.filesDir))
		mux.Handle("DELETE /files/{name}", fileStore(o.filesDir))
	}
	// /health simulates a health check that depends on a database shared by all nodes.
	mux.HandleFunc("/health", func(w http.ResponseWriter, r *http.Request) {
		content, err := os.ReadFile(o.databaseDownFile)
		databaseDown := err == nil
		switch {
		case !databaseDown:
			serveRoot(w, r)
		case string(content) == "hang":
			<-r.Context().Done()
		default:
			http.Error(w, "the database is away", http.StatusInternalServerError)
		}
	})
	// /slow and /big keep requests in flight for a long time.
	mux.HandleFunc("/slow", func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-time.After(slowResponseDelay):
			io.WriteString(w, body)
		}
	})
	mux.HandleFunc("/big", func(w http.ResponseWriter, r *http.Request) {
		const size, parts = 20 << 20, 128
		w.Header().Set("Content-Length", strconv.Itoa(size))
		for range parts {
			if _, err := w.Write(make([]byte, size/parts)); err != nil {
				return
			}
			time.Sleep(slowResponseDelay / parts)
		}
	})
	mux.HandleFunc("/out-of-memory", func(http.ResponseWriter, *http.Request) {
		fmt.Fprintln(os.Stderr, "Terminating due to java.lang.OutOfMemoryError: Java heap space")
		os.Exit(3)
	})
	mux.HandleFunc("/hang", func(http.ResponseWriter, *http.Request) { h.set(true) })
	mux.HandleFunc("/resume", func(http.ResponseWriter, *http.Request) { h.set(false) })
	return mux
}
