// Peer is both ends of the calls between containers in the kernel tests.
//
//	peer serve NAME        answer on TCP and UDP: first with NAME, then with an echo
//	peer tcp HOST BYTES    send that many random bytes, check the echo, and print who answered
//	peer udp HOST BYTES    the same with one datagram
//	peer hold HOST         print who answered, and use the connection until it fails
package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"time"
)

const port = ":7000"

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "peer:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 2 && args[0] == "serve":
		return serve(args[1] + "\n")
	case len(args) == 2 && args[0] == "hold":
		return hold(args[1])
	case len(args) == 3:
		size, err := strconv.Atoi(args[2])
		if err != nil {
			return err
		}
		return call(args[0], args[1], size)
	}
	return errors.New("usage: peer serve NAME | tcp HOST BYTES | udp HOST BYTES | hold HOST")
}

func serve(greeting string) error {
	packets, err := net.ListenPacket("udp4", port)
	if err != nil {
		return err
	}
	go func() {
		buffer := make([]byte, 1<<16)
		for {
			n, from, err := packets.ReadFrom(buffer)
			if err != nil {
				return
			}
			packets.WriteTo(append([]byte(greeting), buffer[:n]...), from)
		}
	}()
	listener, err := net.Listen("tcp4", port)
	if err != nil {
		return err
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			io.WriteString(conn, greeting)
			io.Copy(conn, conn)
		}()
	}
}

func call(network, host string, size int) error {
	conn, err := net.DialTimeout(network+"4", host+port, 30*time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(2 * time.Minute))
	sent, echo := make([]byte, size), make([]byte, size)
	rand.Read(sent)
	go conn.Write(sent) // if it fails, reading does, too
	answer := bufio.NewReaderSize(conn, 1<<16)
	name, err := answer.ReadString('\n')
	if err != nil {
		return err
	}
	if _, err := io.ReadFull(answer, echo); err != nil {
		return err
	}
	if !bytes.Equal(sent, echo) {
		return errors.New("the echo differs from what was sent")
	}
	fmt.Print(name)
	return nil
}

func hold(host string) error {
	conn, err := net.Dial("tcp4", host+port)
	if err != nil {
		return err
	}
	defer conn.Close()
	go func() {
		for range time.Tick(time.Second) {
			if _, err := conn.Write([]byte{'.'}); err != nil {
				fmt.Println(err) // the kernel reports a reset only once, perhaps here
				return
			}
		}
	}()
	_, err = io.Copy(os.Stdout, conn)
	return err
}
