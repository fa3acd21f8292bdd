// Image builds the layers of the shop's image into the cache, where the shop finds them. It has
// few imports, so that demo.sh can run it while the other programs are compiled.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/clusterd/clusterd/functional/e2e/popularimages"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := popularimages.DefaultCache().Write(ctx, popularimages.PGShop(), io.Discard)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
