package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
)

// kubelet runs the pods of a control plane, as far as the chart needs it. Each pod gets a container
// engine's container, an address that no pod has had, and a name in a shared hosts file. A volume
// lives as long as its claim. Containers are not restarted, and there is no network policy.
type kubelet struct {
	*engine
	api *controlPlane
	ctx context.Context
	lan string // the network namespace of the switch

	unschedulable sync.Map // the names of pods that stay pending

	mu    sync.Mutex
	made  int               // addresses given out
	names map[string]string // addresses by host name
	pids  map[string]string // of running containers, by the pod's name
}

func startKubelet(t *testing.T, e *engine, api *controlPlane) *kubelet {
	t.Helper()
	need(t, "ip", "nsenter")
	ctx, stop := context.WithCancel(context.Background())
	k := &kubelet{engine: e, api: api, ctx: ctx, lan: fmt.Sprintf("skein%d-lan", os.Getpid()), names: map[string]string{}, pids: map[string]string{}}
	run(t, "ip", "netns", "add", k.lan)
	var wg sync.WaitGroup
	t.Cleanup(func() {
		stop()
		wg.Wait()
		run(t, "ip", "netns", "del", k.lan)
	})
	run(t, "ip", "-n", k.lan, "link", "add", "lan", "type", "bridge")
	run(t, "ip", "-n", k.lan, "link", "set", "lan", "address", "02:00:00:00:00:01", "up")
	k.forwardAPI(t)
	wg.Go(func() {
		for seen := map[types.UID]bool{}; k.pause(); {
			list, err := api.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
			if err != nil {
				continue
			}
			for _, p := range list.Items {
				if !seen[p.UID] {
					seen[p.UID] = true
					wg.Go(func() {
						if err := k.runPod(&p); err != nil && ctx.Err() == nil && !apierrors.IsNotFound(err) {
							t.Errorf("pod %s: %v", p.Name, err)
						}
					})
				}
			}
		}
	})
	return k
}

// pause waits a moment, and reports whether the test goes on.
func (k *kubelet) pause() bool {
	time.Sleep(500 * time.Millisecond)
	return k.ctx.Err() == nil
}

// sandbox is the network of a pod.
type sandbox struct{ ns, ip string }

func (k *kubelet) newSandbox() (sandbox, error) {
	k.mu.Lock()
	k.made++
	n := k.made
	k.mu.Unlock()
	s := sandbox{fmt.Sprintf("skein%d-%d", os.Getpid(), n), fmt.Sprintf("10.78.%d.%d", n/200, n%200+1)}
	for _, args := range []string{
		"netns add " + s.ns, fmt.Sprintf("-n %s link add eth0 type veth peer name pod%d netns %s", s.ns, n, k.lan),
		fmt.Sprintf("-n %s link set pod%d master lan up", k.lan, n), fmt.Sprintf("-n %s addr add %s/16 dev eth0", s.ns, s.ip),
		fmt.Sprintf("-n %s link set eth0 up", s.ns), fmt.Sprintf("-n %s link set lo up", s.ns),
	} {
		if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
			return s, fmt.Errorf("ip %s: %v: %s", args, err, out)
		}
	}
	return s, nil
}

// publish gives a pod's host name an address, or takes it away.
func (k *kubelet) publish(p *corev1.Pod, ip string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.names[fmt.Sprintf("%s.%s.%s.svc", p.Name, p.Spec.Subdomain, namespace)] = ip
	text := "127.0.0.1 localhost\n"
	for name, ip := range k.names {
		if ip != "" {
			text += ip + " " + name + "\n"
		}
	}
	return os.WriteFile(filepath.Join(k.dir, "hosts"), []byte(text), 0o644)
}

// runPod runs a pod from its creation to its deletion.
func (k *kubelet) runPod(p *corev1.Pod) error {
	pods := k.api.CoreV1().Pods(namespace)
	for k.pending(p) {
		if k.deleted(p) || !k.pause() {
			return nil
		}
	}
	if err := pods.Bind(k.ctx, &corev1.Binding{ObjectMeta: metav1.ObjectMeta{Name: p.Name}, Target: corev1.ObjectReference{Kind: "Node", Name: "node"}}, metav1.CreateOptions{}); err != nil {
		return err
	}
	s, err := k.newSandbox()
	defer exec.Command("ip", "netns", "del", s.ns).Run()
	if err = errors.Join(err, k.publish(p, s.ip)); err != nil {
		return err
	}
	phase := corev1.PodSucceeded
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		if ok, err := k.runContainer(p, c, s); err != nil {
			return err
		} else if !ok {
			phase = corev1.PodFailed
			break
		}
	}
	if err := errors.Join(k.publish(p, ""), k.report(p, s, phase, false)); err != nil {
		return err
	}
	for !k.deleted(p) && k.pause() {
	}
	return pods.Delete(k.ctx, p.Name, metav1.DeleteOptions{GracePeriodSeconds: ptr.To[int64](0)})
}

// pending reports whether a pod cannot start: it has no host, a wrong image, or lacks a Secret.
func (k *kubelet) pending(p *corev1.Pod) bool {
	_, held := k.unschedulable.Load(p.Name)
	_, err := k.environment(p, p.Spec.Containers[0], sandbox{})
	return held || err != nil || p.Spec.Containers[0].Image == "wrong"
}

func (k *kubelet) deleted(p *corev1.Pod) bool {
	now, err := k.api.CoreV1().Pods(namespace).Get(k.ctx, p.Name, metav1.GetOptions{})
	return apierrors.IsNotFound(err) || err == nil && (now.UID != p.UID || now.DeletionTimestamp != nil)
}

func (k *kubelet) report(p *corev1.Pod, s sandbox, phase corev1.PodPhase, ready bool) error {
	patch := fmt.Sprintf(`{"status": {"phase": %q, "podIP": %q, "podIPs": [{"ip": %[2]q}], "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
		phase, s.ip, map[bool]string{true: "True", false: "False"}[ready], time.Now().UTC().Format(time.RFC3339))
	_, err := k.api.CoreV1().Pods(namespace).Patch(k.ctx, p.Name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}, "status")
	return err
}

// runContainer runs a container until it ends or its pod is deleted, and reports whether it succeeded.
func (k *kubelet) runContainer(p *corev1.Pod, c corev1.Container, s sandbox) (ok bool, err error) {
	name := s.ns + "-" + c.Name
	env, err := k.environment(p, c, s)
	if err != nil {
		return false, err
	}
	volumes, err := k.volumes(p, c)
	if err != nil {
		return false, err
	}
	account, err := k.account(p)
	if err != nil {
		return false, err
	}
	args := slices.Concat([]string{"run", "--detach", "--name", name, "--network", "ns:/run/netns/" + s.ns, "--no-hosts", "--dns", "none", "--no-healthcheck",
		"--volume", k.dir + "/hosts:/etc/hosts:ro", "--user", fmt.Sprintf("%d:%d", *p.Spec.SecurityContext.RunAsUser, *p.Spec.SecurityContext.RunAsGroup),
		"--cap-drop", "all", "--read-only", "--read-only-tmpfs=false", "--memory", fmt.Sprint(c.Resources.Limits.Memory().Value()), "--entrypoint", c.Command[0]}, limits, volumes, account)
	var references []string
	for name, value := range env {
		args = append(args, "--env", name+"="+value)
		references = append(references, "$("+name+")", value)
	}
	args = append(args, image)
	for _, a := range c.Command[1:] {
		args = append(args, strings.NewReplacer(references...).Replace(a))
	}
	if out, err := k.podman(args...); err != nil {
		return false, fmt.Errorf("%v: %s", err, out)
	}
	defer k.podman("rm", "--force", "--time", "0", name)
	pid, _ := k.podman("inspect", "--format", "{{.State.Pid}}", name)
	k.mu.Lock()
	k.pids[p.Name] = pid
	k.mu.Unlock()
	err = k.watch(p, c, s, pid, env)
	grace := "30"
	if k.ctx.Err() != nil {
		grace = "0"
	}
	k.podman("stop", "--time", grace, name)
	code, _ := k.podman("wait", name)
	if c.ReadinessProbe == nil || k.t.Failed() {
		log, _ := k.podman("logs", "--tail", "25", name)
		k.t.Logf("%s, %s, exit code %s:\n%s", p.Name, c.Name, code, log)
	}
	return code == "0", err
}

// watch reports a container's readiness until it ends or its pod is deleted.
func (k *kubelet) watch(p *corev1.Pod, c corev1.Container, s sandbox, pid string, env map[string]string) error {
	for n, was := 0, false; !k.deleted(p) && k.pause(); n++ {
		if _, err := os.Stat("/proc/" + pid); err != nil {
			break
		}
		ready := was
		if c.ReadinessProbe == nil {
			ready = true
		} else if !was || n%10 == 0 {
			_, err := execIn(pid, env, "", c.ReadinessProbe.Exec.Command...)
			ready = err == nil
		}
		if n == 0 || ready != was {
			if err := k.report(p, s, corev1.PodRunning, ready); err != nil {
				return err
			}
		}
		was = ready
	}
	return nil
}

// execIn runs a command in the container of a process. It is much quicker than the engine's exec.
func execIn(pid string, env map[string]string, input string, command ...string) (string, error) {
	cmd := exec.Command("nsenter", append([]string{"--target", pid, "--mount", "--net", "--root"}, command...)...)
	cmd.Env, cmd.Stdin = []string{}, strings.NewReader(input)
	for name, value := range env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// exec runs a command in a pod.
func (k *kubelet) exec(pod, password, input string, command ...string) (string, error) {
	k.mu.Lock()
	pid := k.pids[pod]
	k.mu.Unlock()
	return execIn(pid, map[string]string{"REDISCLI_AUTH": password}, input, command...)
}

func (k *kubelet) environment(p *corev1.Pod, c corev1.Container, s sandbox) (map[string]string, error) {
	env := map[string]string{}
	for _, v := range c.Env {
		if v.ValueFrom == nil {
			env[v.Name] = v.Value
			continue
		}
		if field := v.ValueFrom.FieldRef; field != nil {
			env[v.Name] = map[string]string{"metadata.name": p.Name, "status.podIP": s.ip}[field.FieldPath]
			continue
		}
		secret, err := k.api.CoreV1().Secrets(namespace).Get(k.ctx, v.ValueFrom.SecretKeyRef.Name, metav1.GetOptions{})
		if optional := v.ValueFrom.SecretKeyRef.Optional; apierrors.IsNotFound(err) && optional != nil && *optional {
			continue
		} else if err != nil {
			return nil, errors.New(err.Error()) // a missing Secret is a fault, unlike a missing pod
		}
		env[v.Name] = string(secret.Data[v.ValueFrom.SecretKeyRef.Key])
	}
	return env, nil
}

// volumes returns the engine's arguments for the mounts of a container.
func (k *kubelet) volumes(p *corev1.Pod, c corev1.Container) (args []string, err error) {
	core := k.api.CoreV1()
	for _, m := range c.VolumeMounts {
		v := p.Spec.Volumes[slices.IndexFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })]
		if v.PersistentVolumeClaim != nil {
			claim, err := core.PersistentVolumeClaims(namespace).Get(k.ctx, v.PersistentVolumeClaim.ClaimName, metav1.GetOptions{})
			if err != nil {
				return nil, errors.New(err.Error())
			}
			args = append(args, "--volume", string(claim.UID)+":"+m.MountPath+":U") // U stands in for fsGroup
			continue
		}
		if v.EmptyDir != nil {
			args = append(args, "--tmpfs", m.MountPath+":mode=1777")
			continue
		}
		files := map[string]string{}
		if v.Secret != nil {
			secret, err := core.Secrets(namespace).Get(k.ctx, v.Secret.SecretName, metav1.GetOptions{})
			if err != nil {
				return nil, errors.New(err.Error())
			}
			for name, data := range secret.Data {
				files[name] = string(data)
			}
		} else if config, err := core.ConfigMaps(namespace).Get(k.ctx, v.ConfigMap.Name, metav1.GetOptions{}); err != nil {
			return nil, errors.New(err.Error())
		} else {
			files = config.Data
		}
		dir := filepath.Join(k.dir, string(p.UID), v.Name)
		err := os.MkdirAll(dir, 0o755)
		for name, text := range files {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
		}
		if err != nil {
			return nil, err
		}
		args = append(args, "--volume", dir+":"+m.MountPath)
	}
	return args, nil
}
