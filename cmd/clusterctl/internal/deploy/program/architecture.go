package program

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// headBytes is as much of a file as Linux reads to find out how to run it.
const headBytes = 256

// Architecture returns the processors that a program needs, in Go's words, or [bundle.AnyArch] for a
// script. The error says why systemd could not run the file.
func Architecture(root fs.FS, name string) (string, error) {
	info, err := fs.Stat(root, name)
	switch {
	case err != nil:
		return "", explain(name, err)
	case !info.Mode().IsRegular():
		return "", suggest.Fix(fmt.Sprintf("./%s is not a regular file", name), "name a program")
	case !isExecutable(info):
		return "", suggest.Fix(fmt.Sprintf("./%s is not executable", name), "allow it with chmod +x")
	}
	f, err := root.Open(name)
	if err != nil {
		return "", explain(name, err)
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, headBytes))
	if err != nil {
		return "", explain(name, err)
	}
	arch, err := architectureIn(head)
	if err != nil {
		what, fix := suggest.Split(err)
		return "", suggest.Fix(fmt.Sprintf("./%s %s", name, what), fix)
	}
	return arch, nil
}

func architectureIn(head []byte) (string, error) {
	const buildForLinux = "build it for Linux, in Go with GOOS=linux"
	begins := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	firstLine, _, _ := bytes.Cut(head, []byte("\n"))
	switch {
	case begins("\x7fELF"):
		return elfArchitecture(head)
	case begins("#!") && bytes.HasSuffix(firstLine, []byte("\r")):
		return "", suggest.Fix("has lines that end in CR LF, so Linux won't find its interpreter", "save it with LF line ends")
	case begins("#!"):
		return bundle.AnyArch, nil
	case begins("\xcf\xfa\xed\xfe"), begins("\xca\xfe\xba\xbe"):
		return "", suggest.Fix("is a program for macOS", buildForLinux)
	case begins("MZ"):
		return "", suggest.Fix("is a program for Windows", buildForLinux)
	}
	return "", suggest.Fix("is neither a Linux binary nor a script", "begin a script with a line such as #!/bin/sh")
}

// elfArchitecture reads the header that elf(5) describes. Package debug/elf would link a DWARF reader.
func elfArchitecture(head []byte) (string, error) {
	const (
		classAt   = 4
		orderAt   = 5
		machineAt = 18
	)
	if len(head) < machineAt+2 {
		return "", errors.New("is cut off; build it again")
	}
	type kind struct {
		machine           uint16
		is64, isBigEndian bool
	}
	k := kind{binary.LittleEndian.Uint16(head[machineAt:]), head[classAt] == 2, head[orderAt] == 2}
	if k.isBigEndian {
		k.machine = binary.BigEndian.Uint16(head[machineAt:])
	}
	arch, known := map[kind]string{
		{3, false, false}:  "386",
		{21, true, false}:  "ppc64le",
		{22, true, true}:   "s390x",
		{40, false, false}: "arm",
		{62, true, false}:  "amd64",
		{183, true, false}: "arm64",
		{243, true, false}: "riscv64",
		{258, true, false}: "loong64",
	}[k]
	if !known {
		return "", suggest.Fix(fmt.Sprintf("is built for an unknown processor (ELF machine %d)", k.machine),
			"build it for the machines' architecture")
	}
	return arch, nil
}
