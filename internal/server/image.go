package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/durable/persist"
)

// ImageVariable is the environment variable in which the container image names its variant.
const ImageVariable = "SKEIN_IMAGE"

// image is a variant of the container image: a stage of deploy/Dockerfile.
type image string

const (
	noImage      image = ""
	composeImage image = "compose"
)

// prepare gives a loaded configuration the defaults of the image, and returns an error if the server must not start.
// Nobody reads the log of a container that passes its health check, so a warning would not do.
func (i image) prepare(cfg *config.Config, fsys disk.FS) error {
	if i == composeImage && len(cfg.Startup(cfg.Directive("protected-mode")).Lines) == 0 { // as in the Redis image
		if err := cfg.Assign("protected-mode", "no"); err != nil {
			panic(err)
		}
	}
	if i == noImage || !cfg.StopWritesOnBgsaveError.Get() {
		return nil
	}

	if err := persist.CheckDir(fsys, cfg); err != nil {
		return fmt.Errorf(`Refusing to start, because no snapshot could be saved: %w. %s. If the data need not outlast a stop, add --save ""`, err, i.cure(cfg))
	}
	return nil
}

// explain adds the cure to an error that has ended the server, if it may not write its files.
func (i image) explain(cfg *config.Config, err error) error {
	if i == noImage || !errors.As(err, new(*fs.PathError)) || persist.Writable(disk.OS{}, cfg) == nil {
		return err
	}
	return fmt.Errorf("%w. %s", err, i.cure(cfg))
}

func (i image) cure(cfg *config.Config) string {
	cure := fmt.Sprintf("Mount a writable volume at %s, and give its folder to this user: chown -R %d:%d FOLDER", cfg.Dir.Get(), os.Geteuid(), os.Getegid())
	if i != composeImage {
		cure += ". The image's variant compose does that by itself for /data"
	}
	return cure
}
