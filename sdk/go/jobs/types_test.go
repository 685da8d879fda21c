package jobs

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

const program = `package app

import (
	"context"

	"tanda.invalid/tanda/jobs"
)

type Right struct{ Width int }
type Wrong struct{ Width int }

func use(ctx context.Context, c *jobs.Client, w *jobs.Worker) {
	resize := jobs.Define[Right]("resize")
	STATEMENT
}`

func TestCompilerRejectsWrongArguments(t *testing.T) {
	files := token.NewFileSet()
	config := types.Config{Importer: importer.ForCompiler(files, "gc", openExportData)}
	compile := func(statement string) error {
		source := strings.Replace(program, "STATEMENT", statement, 1)
		file, err := parser.ParseFile(files, "app.go", source, 0)
		if err == nil {
			_, err = config.Check("app", files, []*ast.File{file}, nil)
		}
		return err
	}
	for _, statement := range []string{
		`resize.Send(ctx, c, Right{})`,
		`resize.Message(ctx, Right{})`,
		`resize.SendBatch(ctx, c, "b", []Right{}, nil)`,
		`resize.Final(Right{})`,
		`resize.Unique(func(Right) string { return "" })`,
		`resize.Handle(w, func(context.Context, *jobs.Job[Right]) error { return nil })`,
	} {
		if err := compile(statement); err != nil {
			t.Errorf("%s: %v", statement, err)
		}
		wrong := strings.Replace(statement, "Right", "Wrong", 1)
		if err := compile(wrong); err == nil || !strings.Contains(err.Error(), "cannot use") {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}

// openExportData uses the build cache, which is much quicker than checking all sources.
func openExportData(path string) (io.ReadCloser, error) {
	file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
	if err != nil {
		return nil, err
	}
	return os.Open(strings.TrimSpace(string(file)))
}
