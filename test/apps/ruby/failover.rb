# Enqueues and works off jobs through Sentinels until the input ends, and prints those that were done.
require 'sidekiq'
require 'sidekiq/api'
require 'sidekiq/cli' # makes this a server, too

_role, password, *ports = ARGV
sentinels = ports.map { |port| { host: '127.0.0.1', port: port.to_i, password: password.empty? ? nil : password } }
Sidekiq.logger.level = Logger::FATAL
Redis.silence_deprecations = true
Sidekiq.configure_server { |config| config.redis = { url: 'redis://mymaster/0', sentinels: sentinels, role: :master } }

class Work
  include Sidekiq::Worker

  def perform(i)
    Sidekiq.redis { |c| c.sadd('done', i) }
    $stdout.write("#{i}\n")
  end
end

launcher = Sidekiq::Launcher.new(Sidekiq.options.merge(queues: ['default'], concurrency: 5))
launcher.run
(0..).each do |i|
  break if IO.select([$stdin], nil, nil, 0.002)

  Work.perform_async(i)
rescue Redis::BaseError
  sleep 0.01
end
launcher.stop
