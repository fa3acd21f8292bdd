package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// syncedDirectory has each order on its disk before the answer. A repeated order changes nothing.
type syncedDirectory struct{ directory }

func (d syncedDirectory) add(id string) error {
	return writeSynced(string(d.directory), id, content(id))
}

func writeSynced(dir, name, text string) error {
	parent, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer parent.Close()
	f, err := os.OpenFile(filepath.Join(dir, filepath.Base(name)), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close(), parent.Sync())
}

// keyedStore passes an order to another store, and then keeps its ID as an idempotency key. That is
// correct on ordinary disks. If a key outlives its order, a retry succeeds and stores nothing.
type keyedStore struct {
	dir, url string
	client   *http.Client
}

func (k keyedStore) add(id string) error {
	if _, err := os.Stat(filepath.Join(k.dir, filepath.Base(id))); err == nil {
		return nil
	}
	if _, err := readAnswer(k.client.Post(k.url, "text/plain", strings.NewReader(id))); err != nil {
		return err
	}
	return writeSynced(k.dir, id, "")
}

func (k keyedStore) list(from string) ([]string, error) {
	return readAnswer(k.client.Get(k.url + "?from=" + from))
}

func readAnswer(answer *http.Response, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", answer.Status, text)
	}
	return strings.Fields(string(text)), err
}

// renamedLists keeps the orders of each 100 s in one file, which it replaces by rename, without fsync.
type renamedLists struct {
	dir     string
	mu      sync.Mutex
	changed chan string
}

func openRenamedLists(dir string) *renamedLists {
	l := &renamedLists{dir: dir, changed: make(chan string, 1)}
	go l.saveAgain()
	return l
}

// saveAgain goes on after an order, so that renames fall into the snapshot that confirms it.
func (l *renamedLists) saveAgain() {
	for path := range l.changed {
		for range 20 {
			time.Sleep(5 * time.Millisecond)
			_ = l.save(path, "") // after a failure, the former file is in place
		}
	}
}

func (l *renamedLists) add(id string) error {
	path := filepath.Join(l.dir, fmt.Sprint(time.Now().Unix()/100, ".list"))
	select {
	case l.changed <- path:
	default:
	}
	return l.save(path, id+"\n")
}

func (l *renamedLists) save(path, added string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		text = []byte(strings.Repeat("\n", 4096)) // too long for btrfs to keep it among its metadata
	} else if err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", append(text, added...), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// list excludes renames, since a listing of a directory can miss a file that is replaced meanwhile.
func (l *renamedLists) list(string) (ids []string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	paths, err := filepath.Glob(filepath.Join(l.dir, "*.list"))
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		ids = append(ids, strings.Fields(string(text))...)
	}
	return ids, err
}
