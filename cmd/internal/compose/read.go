package compose

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"

	"github.com/clusterd/clusterd/agent/linux/subprocess"
)

const converter = "clusterctl-compose"

// Read converts compose files. What is wrong with them is in the project's Errors.
func Read(ctx context.Context, r Request) (*Project, error) {
	file := UsualName
	if len(r.Files) > 0 {
		file = r.Files[0]
	}
	path, err := subprocess.Find(converter)
	if err != nil {
		return nil, fmt.Errorf("read %s: compose files need the program %s; install it beside clusterctl, from the same release", file, converter)
	}
	request, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, path)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(request), &said
	answer, err := cmd.Output()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	} else if err != nil {
		return nil, fmt.Errorf("read %s: %s: %w: %s", file, path, err, bytes.TrimSpace(said.Bytes()))
	}
	project, decoder := &Project{}, json.NewDecoder(bytes.NewReader(answer))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(project); err != nil {
		return nil, fmt.Errorf("read %s: the answer of %s: %w; install it from the same release as clusterctl", file, path, err)
	}
	return project, nil
}
