package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
)

const burstDir = "/data/burst"

// burster writes files beside the orders, in the background. GET /burst?files=N&bytes=SIZE replaces
// those of the last burst. GET /burst answers "writing", "done", or an error's text.
type burster struct {
	writing sync.Mutex
	lastErr error
}

func (b *burster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !b.writing.TryLock() {
		fmt.Fprint(w, "writing")
		return
	}
	var files, sizeBytes int
	if _, err := fmt.Sscanf(r.URL.RawQuery, "files=%d&bytes=%d", &files, &sizeBytes); err == nil {
		go func() {
			defer b.writing.Unlock()
			b.lastErr = writeBurst(files, sizeBytes)
		}()
		fmt.Fprint(w, "begun")
		return
	}
	defer b.writing.Unlock()
	if b.lastErr != nil {
		fmt.Fprint(w, b.lastErr)
		return
	}
	fmt.Fprint(w, "done")
}

// writeBurst writes zeros. Replication sends them like any data, and a lab's copy of a disk leaves them out.
func writeBurst(files, sizeBytes int) error {
	if err := errors.Join(os.RemoveAll(burstDir), os.Mkdir(burstDir, 0o755)); err != nil {
		return err
	}
	block := make([]byte, 1<<20)
	for i := range files {
		f, err := os.Create(filepath.Join(burstDir, strconv.Itoa(i)))
		if err != nil {
			return err
		}
		for left := sizeBytes; left > 0 && err == nil; left -= len(block) {
			_, err = f.Write(block[:min(left, len(block))])
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}
