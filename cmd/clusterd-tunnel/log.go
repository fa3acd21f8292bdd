package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// limitedLog writes at most one line in ten seconds: WireGuard reports each packet that it can't send.
func limitedLog(w io.Writer) func(format string, args ...any) {
	var mu sync.Mutex
	var last time.Time
	return func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last) >= 10*time.Second {
			last = time.Now()
			fmt.Fprintf(w, format+"\n", args...)
		}
	}
}
