package identity

import (
	"bufio"
	"context"
	"io"

	"github.com/clusterd/clusterd/cmd/internal/prompt"
	"github.com/clusterd/clusterd/registry/pki"
)

// ReadToken parses an argument, or the first line of stdin if the argument is "-".
func ReadToken(ctx context.Context, arg string, stdin io.Reader) (pki.Token, error) {
	if arg != "-" {
		return pki.ParseToken(arg)
	}
	return prompt.Interruptible(ctx, func() (pki.Token, error) {
		lines := bufio.NewScanner(stdin)
		if !lines.Scan() && lines.Err() != nil {
			return pki.Token{}, lines.Err()
		}
		return pki.ParseToken(lines.Text())
	})
}
