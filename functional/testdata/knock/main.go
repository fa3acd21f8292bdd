// Command knock prints those of its arguments, each ADDRESS:PORT, that accept a TCP connection.
package main

import (
	"fmt"
	"net"
	"os"
	"sync"
	"time"
)

func main() {
	var calls sync.WaitGroup
	for _, address := range os.Args[1:] {
		calls.Go(func() {
			if conn, err := net.DialTimeout("tcp", address, 3*time.Second); err == nil {
				conn.Close()
				fmt.Println(address)
			}
		})
	}
	calls.Wait()
}
