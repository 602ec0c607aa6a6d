// This file runs "driftkv up --single". That stops when its input ends, and only this process holds the
// other end of the pipe. So nothing stays behind, however this process ends.

package driftkvtest

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"time"
)

const (
	// patience is how long the program may take to start, and to stop.
	patience = time.Minute
	// graceTime is how long it may take to clean up after it has failed to start.
	graceTime = 5 * time.Second
	advice    = "install driftkv 0.4.0 or later on the PATH or name it in DRIFTKV_PROGRAM, " +
		"or name running nodes in DRIFTKV_TEST_ENDPOINTS"
)

type process struct {
	command *exec.Cmd
	input   io.Closer
	// log has the program's stderr. With a pipe, it could not write while it cleans up after our death.
	log     *os.File
	address string
}

// start returns when the node serves. manifest may be empty.
func start(manifest string, wait time.Duration) (*process, error) {
	p := &process{command: exec.Command(cmp.Or(os.Getenv("DRIFTKV_PROGRAM"), "driftkv"), "up", "--single", "--stop-on-eof")}
	if manifest != "" {
		p.command.Args = append(p.command.Args, "-f", manifest)
	}
	output, err := p.run()
	if err != nil {
		return nil, fmt.Errorf("cannot run %s: %w; %s", p.command.Args[0], err, advice)
	}
	lines := make(chan string, 1)
	go func() {
		// After an error the line is no address, and the log says why.
		line, _ := bufio.NewReader(output).ReadString('\n')
		lines <- strings.TrimSpace(line)
	}()
	var problem string
	select {
	case p.address = <-lines:
		if _, _, err := net.SplitHostPort(p.address); err == nil {
			return p, nil
		}
		if problem = "ended before a node served"; p.address != "" {
			problem = fmt.Sprintf("printed %q instead of an address", p.address)
		}
	case <-time.After(wait):
		problem = fmt.Sprintf("did not start a node within %v", wait)
	}
	defer p.log.Close()
	p.end(min(wait, graceTime))
	return nil, fmt.Errorf("%s %s. Mend what it reports. If it is too old, %s. Its stderr:\n%s", p.command, problem, advice, p.stderr())
}

// run starts the program, and returns its stdout.
func (p *process) run() (output io.Reader, err error) {
	if p.log, err = os.CreateTemp("", "driftkvtest-*.log"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			p.log.Close()
		}
	}()
	// The open file stays usable without its name.
	if err = os.Remove(p.log.Name()); err != nil {
		return nil, err
	}
	p.command.Stderr = p.log
	if p.input, err = p.command.StdinPipe(); err != nil {
		return nil, err
	}
	if output, err = p.command.StdoutPipe(); err != nil {
		return nil, err
	}
	return output, p.command.Start()
}

// stop returns when the program has ended.
func (p *process) stop(wait time.Duration) error {
	defer p.log.Close()
	if !p.end(wait) {
		return fmt.Errorf("%s did not stop within %v, and was killed. Its stderr:\n%s", p.command, wait, p.stderr())
	}
	return nil
}

// end reports whether the program has ended by itself in time. If not, it is killed.
func (p *process) end(wait time.Duration) bool {
	p.input.Close()
	killer := time.AfterFunc(wait, func() { p.command.Process.Kill() })
	// The exit code does not matter, because a test may stop the node on purpose.
	_ = p.command.Wait()
	return killer.Stop()
}

func (p *process) stderr() string {
	// What could be read is better than nothing.
	text, _ := io.ReadAll(io.NewSectionReader(p.log, 0, 1<<20))
	return strings.TrimSpace(string(text))
}
