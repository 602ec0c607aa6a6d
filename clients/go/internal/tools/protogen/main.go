// Protogen does the work of protoc for the script generate, so that it needs nothing but Go.
//
//	protogen ROOT FILE OUT PLUGIN...
//
// It compiles FILE, which lies below ROOT, and writes what the plugins make of it below OUT.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/pluginpb"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 5 {
		log.Fatal("Usage: protogen ROOT FILE OUT PLUGIN...")
	}
	request, err := compile(os.Args[1], os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	for _, plugin := range os.Args[4:] {
		if err := generate(plugin, request, os.Args[3]); err != nil {
			log.Fatalf("%s: %v", filepath.Base(plugin), err)
		}
	}
}

// compile returns the encoded request for the plugins.
func compile(root, file string) ([]byte, error) {
	compiler := protocompile.Compiler{
		Resolver:       &protocompile.SourceResolver{ImportPaths: []string{root}},
		SourceInfoMode: protocompile.SourceInfoStandard,
	}
	files, err := compiler.Compile(context.Background(), file)
	if err != nil {
		return nil, fmt.Errorf("cannot compile: %w", err)
	}
	return proto.Marshal(&pluginpb.CodeGeneratorRequest{
		FileToGenerate: []string{file},
		Parameter:      new("module=driftkv.io/driftkv"),
		ProtoFile:      []*descriptorpb.FileDescriptorProto{protodesc.ToFileDescriptorProto(files[0])},
	})
}

func generate(plugin string, request []byte, out string) error {
	command := exec.Command(plugin)
	command.Stdin, command.Stderr = bytes.NewReader(request), os.Stderr
	output, err := command.Output()
	if err != nil {
		return err
	}
	var response pluginpb.CodeGeneratorResponse
	if err := proto.Unmarshal(output, &response); err != nil {
		return err
	}
	if response.Error != nil {
		return errors.New(response.GetError())
	}
	for _, file := range response.File {
		path := filepath.Join(out, file.GetName())
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(file.GetContent()), 0o644); err != nil {
			return err
		}
	}
	return nil
}
