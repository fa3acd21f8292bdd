package store

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// These limits keep a layer with a large cache from delaying a start.
const (
	pidSearchDirsMax    = 1000
	pidSearchEntriesMax = 1000 // of each directory
)

// RemovePIDFiles deletes the files *.pid with only a number from a kept layer that is not mounted,
// and returns their paths in the container. A new run gets the same process IDs as the last one, so a
// program that finds such a file after a crash believes that it is running already, and exits.
func RemovePIDFiles(layer string) (removed []string, err error) {
	upper, err := os.OpenRoot(filepath.Join(layer, "upper"))
	if err != nil {
		return nil, err
	}
	defer upper.Close()
	dirs := []string{"."} // breadth first, since PID files are near the top
	for i := 0; i < min(len(dirs), pidSearchDirsMax); i++ {
		for _, e := range firstEntries(upper, dirs[i]) {
			path := filepath.Join(dirs[i], e.Name())
			if e.IsDir() {
				dirs = append(dirs, path)
			}
			if !isPIDFile(upper, path, e) {
				continue
			}
			if failed := upper.Remove(path); failed != nil {
				err = errors.Join(err, failed)
				continue
			}
			removed = append(removed, "/"+path)
		}
	}
	return removed, err
}

// firstEntries leaves a directory that can't be read to the program, which gets the same error.
func firstEntries(root *os.Root, path string) []fs.DirEntry {
	dir, err := root.Open(path)
	if err != nil {
		return nil
	}
	defer dir.Close()
	entries, _ := dir.ReadDir(pidSearchEntriesMax)
	return entries
}

func isPIDFile(root *os.Root, path string, e fs.DirEntry) bool {
	const bytesMax = 16
	if !e.Type().IsRegular() || !strings.HasSuffix(path, ".pid") {
		return false
	}
	if info, err := root.Lstat(path); err != nil || info.Size() > bytesMax {
		return false
	}
	content, err := root.ReadFile(path)
	if err != nil {
		return false
	}
	text := strings.Trim(string(content), " \r\n\x00") // a power cut may leave it empty, or with zeros
	_, err = strconv.ParseUint(text, 10, 32)
	return err == nil || text == ""
}
