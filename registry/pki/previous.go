package pki

import (
	"path/filepath"
	"strconv"
	"strings"
)

// isPreviousTemporary recognizes what an interrupted write of 0.5 leaves, such as .ca.key.2741903386.
func isPreviousTemporary(name string) bool {
	_, err := strconv.ParseUint(strings.TrimPrefix(filepath.Ext(name), "."), 10, 32)
	return strings.HasPrefix(name, ".") && err == nil
}
