// Oracleprobe is the program of the images that package oracle runs.
package main

import (
	"fmt"
	"os"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
)

func main() {
	if err := containerview.Main(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "probe:", err)
		os.Exit(1)
	}
}
