// A writer of test_timeouts.py: writer CLIENT PORT
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"syscall"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/mediocregopher/radix/v4"
	"github.com/redis/go-redis/v9"
	"github.com/valkey-io/valkey-go"
	"golang.org/x/sys/unix"
)

type increment func(key string) error

func main() {
	name := os.Args[1]
	incr := connect(name, "127.0.0.1:"+os.Args[2])
	for call := 0; ; call++ {
		go func() {
			if err := incr(fmt.Sprintf("%s:%d", name, call)); err != nil {
				fmt.Println("call", call, "failed:", err)
			} else {
				fmt.Println("call", call, "ok")
			}
		}()
		time.Sleep(300 * time.Millisecond)
	}
}

func connect(name, address string) increment {
	switch name {
	case "go-redis":
		return withGoRedis(&redis.Options{Addr: address, ReadTimeout: 7 * time.Second, MaxRetries: -1})
	case "valkey-go":
		return withValkeyGo(address)
	case "redigo":
		return withRedigo(address)
	case "radix":
		return withRadix(address, watchfulPool())
	case "radix by default":
		return withRadix(address, radix.PoolConfig{})
	default:
		return withGoRedis(&redis.Options{Addr: address})
	}
}

func withGoRedis(options *redis.Options) increment {
	client := redis.NewClient(options)
	return func(key string) error { return client.Incr(context.Background(), key).Err() }
}

func withValkeyGo(address string) increment {
	client, err := valkey.NewClient(valkey.ClientOption{
		InitAddress: []string{address}, DisableCache: true, ConnWriteTimeout: 7 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	return func(key string) error {
		return client.Do(context.Background(), client.B().Incr().Key(key).Build()).Error()
	}
}

func withRedigo(address string) increment {
	pool := redigo.Pool{MaxIdle: 4, Dial: func() (redigo.Conn, error) {
		return redigo.Dial("tcp", address, redigo.DialConnectTimeout(3*time.Second),
			redigo.DialReadTimeout(7*time.Second), redigo.DialWriteTimeout(7*time.Second))
	}}
	return func(key string) error {
		connection := pool.Get()
		defer connection.Close()
		_, err := connection.Do("INCR", key)
		return err
	}
}

func watchfulPool() radix.PoolConfig {
	dialer := &net.Dialer{Timeout: 3 * time.Second}
	dialer.Control = func(_, _ string, socket syscall.RawConn) error {
		return socket.Control(func(fd uintptr) {
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 7000)
		})
	}
	config := radix.PoolConfig{Dialer: radix.Dialer{NetDialer: dialer}}
	return config
}

func withRadix(address string, config radix.PoolConfig) increment {
	pool, err := config.New(context.Background(), "tcp", address)
	if err != nil {
		log.Fatal(err)
	}
	return func(key string) error {
		ctx, cancel := context.WithTimeout(context.Background(), 7*time.Second)
		defer cancel()
		return pool.Do(ctx, radix.Cmd(nil, "INCR", key))
	}
}
