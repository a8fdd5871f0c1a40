package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
)

// OrderPage is a JSP that takes the orders of a Ledger. It stores each order first and responds later, so an order is stored
// twice whenever its connection is cut and the client repeats it. In a frame, it posts the order's number to its parent.
const OrderPage = `<%@ page session="false" import="java.net.*" %><%
  byte[] number = request.getParameter("number").getBytes();
  try (DatagramSocket socket = new DatagramSocket()) {
    socket.send(new DatagramPacket(number, number.length, InetAddress.getByName(request.getParameter("host")),
        Integer.parseInt(request.getParameter("port"))));
  }
  Thread.sleep(Long.parseLong(request.getParameter("ms")));
  response.setHeader("Access-Control-Allow-Origin", "*");
  response.setHeader("Timing-Allow-Origin", "*");
%>The order is stored. <script>parent.postMessage("<%= Integer.parseInt(request.getParameter("number")) %>", "*")</script>`

const (
	// MaxOrderTime is how long the slowest order of a buyer takes.
	MaxOrderTime = 3 * time.Second
	// Patience is how long a user waits for a response.
	Patience = 2 * time.Minute
	// ConnectLimit is how long Windows tries to connect.
	ConnectLimit = 21 * time.Second
)

// A Ledger numbers orders, and stands for the database in which all servers store them. It is safe for concurrent use.
type Ledger struct {
	node *Node
	conn *net.UDPConn
	wg   sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	last         int        // the latest number
	stored       map[int]int
	open         map[int]Order // orders without a result
	ended        []Order
	acknowledged []int
}

// An Order is one request of a user.
type Order struct {
	Number       int
	Client       string // the kind of user
	Began, Ended time.Time
	Err          error // nil if the user has received the confirmation
}

// An OrderReport summarizes the orders since the previous report.
type OrderReport struct {
	Acknowledged, Failed int
	Orders               []Order // in the order of their results
	Numbers              []int   // of the acknowledged orders
	StoredTwice          []int
	Lost                 []int // acknowledged, but never stored
}

func (r OrderReport) String() string {
	return fmt.Sprintf("%d orders acknowledged, %d failed, %d stored twice, %d lost", r.Acknowledged, r.Failed,
		len(r.StoredTwice), len(r.Lost))
}

// StartLedger starts a Ledger on a node, which the servers must be able to reach on the first network.
func StartLedger(node *Node) (*Ledger, error) {
	l := &Ledger{node: node, stored: map[int]int{}, open: map[int]Order{}}
	err := node.Do(func() (err error) {
		l.conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(node.Addr(0), 0)))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("starting the ledger: %w", err)
	}

	// With the default buffer, a burst of orders on a busy host would count as lost.
	raw, err := l.conn.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20) })
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("enlarging the ledger's buffer: %w", err), l.conn.Close())
	}
	l.wg.Go(l.storeOrders)
	return l, nil
}

func (l *Ledger) storeOrders() {
	buffer := make([]byte, 32)
	for {
		n, err := l.conn.Read(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if number, err := strconv.Atoi(string(buffer[:n])); err == nil {
			l.mu.Lock()
			l.stored[number]++
			l.mu.Unlock()
		}
	}
}

// Close stops the Ledger.
func (l *Ledger) Close() error {
	defer l.wg.Wait()
	return l.conn.Close()
}

// NewOrder returns the number of a new order, and the query with which OrderPage takes it. The page needs a random time of up
// to maxTime.
func (l *Ledger) NewOrder(client string, maxTime time.Duration) (number int, query string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	l.open[l.last] = Order{Number: l.last, Client: client, Began: time.Now()}
	address := l.conn.LocalAddr().(*net.UDPAddr)
	return l.last, url.Values{
		"number": {strconv.Itoa(l.last)},
		"ms":     {fmt.Sprint(rand.N(maxTime + 1).Milliseconds())},
		"host":   {address.IP.String()},
		"port":   {strconv.Itoa(address.Port)},
	}.Encode()
}

// RecordResult records why the client has not received the confirmation of an order, or with nil that it has.
func (l *Ledger) RecordResult(number int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	order := l.open[number]
	delete(l.open, number)
	order.Ended, order.Err = time.Now(), err
	l.ended = append(l.ended, order)
	if err == nil {
		l.acknowledged = append(l.acknowledged, number)
	}
}

// CountAcknowledged returns the number of acknowledged orders since the previous report.
func (l *Ledger) CountAcknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acknowledged)
}

// IsStored reports whether a server has executed an order.
func (l *Ledger) IsStored(number int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stored[number] > 0
}

// WaitResults waits until each order that has begun has a result. An abandoned order never gets one.
func (l *Ledger) WaitResults(ctx context.Context) error {
	l.mu.Lock()
	begun := slices.Collect(maps.Keys(l.open))
	l.mu.Unlock()

	isAnyOpen := func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return slices.ContainsFunc(begun, func(number int) bool { return l.open[number].Number != 0 })
	}
	for isAnyOpen() {
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("waiting for the results of orders: %w", ctx.Err())
		}
	}
	return nil
}

// TakeReport returns what has happened since the previous call.
func (l *Ledger) TakeReport() OrderReport {
	// The confirmation of a quick order can overtake its datagram.
	isMissing := func(number int) bool { return l.stored[number] == 0 }
	l.mu.Lock()
	defer l.mu.Unlock()
	for end := time.Now().Add(time.Second); slices.ContainsFunc(l.acknowledged, isMissing) && time.Now().Before(end); {
		l.mu.Unlock()
		time.Sleep(10 * time.Millisecond)
		l.mu.Lock()
	}

	r := OrderReport{Acknowledged: len(l.acknowledged), Failed: len(l.ended) - len(l.acknowledged), Orders: l.ended, Numbers: l.acknowledged}
	for _, number := range l.acknowledged {
		if isMissing(number) {
			r.Lost = append(r.Lost, number)
		}
	}
	for number, count := range l.stored {
		if count > 1 {
			r.StoredTwice = append(r.StoredTwice, number)
			l.stored[number] = 1
		}
	}
	l.acknowledged, l.ended = nil, nil
	return r
}

// StartBuyers starts users on the Ledger's node who send one order after the other to the URL of an OrderPage. Like browsers,
// they keep their connection, and repeat a POST after the reset of a reused connection. stop abandons the orders in flight.
func (l *Ledger) StartBuyers(pageURL string, count int) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var buyers sync.WaitGroup
	for range count {
		buyers.Go(func() {
			browser := NewBrowser(l.node, Patience, 0)
			defer browser.CloseIdleConnections()
			for clock.Sleep(ctx, rand.N(300*time.Millisecond)) {
				number, query := l.NewOrder("buyers", MaxOrderTime)
				if err := PostOrder(ctx, browser, pageURL+"?"+query, nil); ctx.Err() == nil {
					l.RecordResult(number, err)
				}
			}
		})
	}
	return func() {
		cancel()
		buyers.Wait()
	}
}

// StartVisitors lets a new user arrive at each interval. That user sends one quick order to the URL of an OrderPage, and gives
// up connecting after ConnectLimit. stop abandons the orders in flight.
func (l *Ledger) StartVisitors(pageURL string, interval time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var visitors sync.WaitGroup
	visitors.Go(func() {
		for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
			visitors.Go(func() {
				browser := NewBrowser(l.node, Patience, ConnectLimit)
				defer browser.CloseIdleConnections()
				number, query := l.NewOrder("visitors", 0)
				if err := PostOrder(ctx, browser, pageURL+"?"+query, nil); ctx.Err() == nil {
					l.RecordResult(number, err)
				}
			})
		}
	})
	return func() {
		cancel()
		visitors.Wait()
	}
}

// PostOrder sends a POST, and repeats it after the reset of a reused connection. Any status but 200 is a StatusError.
func PostOrder(ctx context.Context, browser *http.Client, url string, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	allowRepeat(request)

	response, err := browser.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode == http.StatusOK {
		return err
	}
	return StatusError(response.StatusCode)
}
