// Command caller is both ends of calls on a network, for tests and benchmarks.
//
//	caller serve NAME      answers lines on TCP and UDP with NAME, the caller's address and the line, and HTTP with 204
//	caller tcp HOST        makes one call and prints the answer; udp does the same by UDP
//	caller brief tcp HOST  the same, but it waits only two seconds, and prints "failed:" before an error
//	caller hold HOST       makes a call, keeps the connection, and prints how it ends
//	caller give KIB        writes so many KiB to each connection, closes it, and prints "given"
//	caller take HOST FILE  connects, reads slowly and once FILE exists quickly, and prints the bytes and the error
//	caller flow HOST       sends on one UDP socket, and prints who answers whenever that changes
//	caller load HOST       resolves HOST once, calls it 50 times a second, and prints each failure
//	caller bulk HOST MIB   sends so many MiB and prints the bytes per second
//	caller echo HOST       prints the median round trip on one connection, in nanoseconds
//	caller turns HOST      calls each millisecond, and prints the time when calls begin to fail or to work
//	caller check FILE      fails if FILE exists, and appends the time and its result to FILE.log
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	port     = "7000"
	payload  = "swordfish-in-clear-text"
	patience = 10 * time.Second
	// longest bounds the modes that run until they are stopped.
	longest = 20 * time.Minute
)

func main() {
	log.SetFlags(0)
	log.SetOutput(os.Stdout)
	mode, address := os.Args[1], net.JoinHostPort(os.Args[2], port)
	switch mode {
	case "serve":
		serve(os.Args[2])
	case "tcp", "udp":
		fmt.Println(must(call(mode, address, patience)))
	case "brief":
		log.SetPrefix("failed: ")
		fmt.Println(must(call(os.Args[2], net.JoinHostPort(os.Args[3], port), 2*time.Second)))
	case "hold":
		c := must(net.DialTimeout("tcp", address, patience))
		fmt.Println(must(exchange(c, patience)))
		c.SetDeadline(time.Now().Add(longest))
		c.(*net.TCPConn).SetKeepAlive(false) // its probes would find the loss by themselves
		_, err := c.Read(make([]byte, 1))
		fmt.Println("ended:", err)
	case "give":
		give(must(strconv.Atoi(os.Args[2])))
	case "take":
		take(must(smallWindow.Dial("tcp", address)), os.Args[3])
	case "flow":
		flow(must(net.Dial("udp", address)))
	case "load":
		load(must(net.ResolveTCPAddr("tcp", address)).String())
	case "bulk":
		bulk(must(net.DialTimeout("tcp", address, patience)), must(strconv.Atoi(os.Args[3])))
	case "echo":
		echo(must(net.DialTimeout("tcp", address, patience)))
	case "turns":
		turns(must(net.ResolveTCPAddr("tcp", address)).String())
	case "check":
		check(os.Args[2])
	default:
		log.Fatalf("no mode %s", mode)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func serve(name string) {
	answer := func(from net.Addr, line string) []byte {
		host, _, _ := net.SplitHostPort(from.String())
		return fmt.Appendf(nil, "%s %s %s", name, host, line)
	}
	packets, streams := must(net.ListenPacket("udp", ":"+port)), must(net.Listen("tcp", ":"+port))
	go func() {
		for buffer := make([]byte, 1500); ; {
			if n, from, err := packets.ReadFrom(buffer); err == nil {
				packets.WriteTo(answer(from, string(buffer[:n])), from)
			}
		}
	}()
	for {
		c := must(streams.Accept())
		go func() {
			defer c.Close()
			in := bufio.NewReaderSize(c, 1<<16)
			for line, err := in.ReadString('\n'); err == nil; line, err = in.ReadString('\n') {
				if strings.HasSuffix(line, " HTTP/1.1\r\n") { // a release probes a routed port
					io.WriteString(c, "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
					return
				}
				if line == "bulk\n" {
					n, _ := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{in}, make([]byte, 1<<20))
					line = fmt.Sprintln(n)
				}
				c.Write(answer(c.RemoteAddr(), line))
			}
		}()
	}
}

// give returns from each write at once if the data fits into the socket's buffer, which it enlarges.
func give(kib int) {
	for streams := must(net.Listen("tcp", ":"+port)); ; {
		c := must(streams.Accept())
		c.(*net.TCPConn).SetWriteBuffer(kib << 10)
		c.Write(make([]byte, kib<<10))
		c.Close()
		fmt.Println("given")
	}
}

func take(c net.Conn, hurry string) {
	c.SetDeadline(time.Now().Add(longest))
	for total, buffer := 0, make([]byte, 1<<10); ; {
		n, err := c.Read(buffer)
		if total += n; err != nil {
			fmt.Println("taken:", total, err)
			return
		}
		if _, err := os.Stat(hurry); err != nil {
			time.Sleep(200 * time.Millisecond)
		}
	}
}

// smallWindow makes a slow reader take data in small steps, and leaves the rest with the sender.
var smallWindow = net.Dialer{Timeout: patience, KeepAlive: -1, Control: func(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4<<10) })
}}

func call(network, address string, within time.Duration) (string, error) {
	c, err := net.DialTimeout(network, address, within)
	if err != nil {
		return "", err
	}
	defer c.Close()
	return exchange(c, within)
}

func exchange(c net.Conn, within time.Duration) (string, error) {
	c.SetDeadline(time.Now().Add(within))
	if _, err := io.WriteString(c, payload+"\n"); err != nil {
		return "", err
	}
	line, err := bufio.NewReaderSize(c, 256).ReadString('\n')
	return strings.TrimSuffix(line, " "+payload+"\n"), err
}

// every calls do at an interval, for as long as any test may take.
func every(interval time.Duration, do func()) {
	for end := time.Now().Add(longest); time.Now().Before(end); time.Sleep(interval) {
		do()
	}
}

func flow(c net.Conn) {
	last := ""
	every(100*time.Millisecond, func() {
		answer, err := exchange(c, time.Second)
		if err != nil {
			answer = "nobody"
		}
		if answer != last {
			last = answer
			fmt.Println(answer)
		}
	})
}

func load(address string) {
	calls := 0
	every(20*time.Millisecond, func() {
		if _, err := call("tcp", address, patience); err != nil {
			fmt.Println("failed:", time.Now().Format("15:04:05.000"), err)
		} else if calls++; calls%20 == 0 {
			fmt.Println("answered:", calls)
		}
	})
}

func bulk(c net.Conn, mib int) {
	begun, piece := time.Now(), make([]byte, 1<<20)
	c.SetDeadline(begun.Add(6 * patience))
	must(io.WriteString(c, "bulk\n"))
	for range mib {
		must(c.Write(piece))
	}
	c.(*net.TCPConn).CloseWrite()
	if answer := string(must(io.ReadAll(c))); !strings.HasSuffix(answer, fmt.Sprintln("", mib<<20)) {
		log.Fatalf("sent %d bytes; the answer is %q", mib<<20, answer)
	}
	fmt.Println(int64(float64(mib<<20) / time.Since(begun).Seconds()))
}

func echo(c net.Conn) {
	times := make([]time.Duration, 1000)
	for i := range times {
		begun := time.Now()
		must(exchange(c, patience))
		times[i] = time.Since(begun)
	}
	slices.Sort(times)
	fmt.Println(int64(times[len(times)/2]))
}

func turns(address string) {
	worked := true
	every(time.Millisecond, func() {
		if _, err := call("tcp", address, patience); (err == nil) != worked {
			worked = !worked
			fmt.Println(time.Now().UnixMicro(), worked)
		}
	})
}

func check(file string) {
	_, err := os.Stat(file)
	fmt.Fprintln(must(os.OpenFile(file+".log", os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)), time.Now().UnixMicro(), err != nil)
	if err == nil {
		os.Exit(1)
	}
}
