package program

import (
	"fmt"
	"io/fs"
	"syscall"
)

// identity tells a local file from every other, and from itself before a change. It is empty for nil.
func identity(info fs.FileInfo) string {
	if info == nil {
		return ""
	}
	id := fmt.Sprint(info.Size(), info.ModTime().UnixNano())
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		id += fmt.Sprint(" ", st.Dev, st.Ino)
	}
	return id
}
