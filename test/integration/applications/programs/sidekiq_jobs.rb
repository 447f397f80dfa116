# `sidekiq -r` runs these jobs; `ruby` submits them.
require 'sidekiq'
require 'sidekiq/api'

Sidekiq.options[:poll_interval_average] = 1

found = ENV.fetch('REDIS_URL').scan(%r{sentinel://(.+?):(\d+)/(\d+)})
if found.any?
  sentinels = found.map { |host, port| { host: host, port: port.to_i } }
  Sidekiq.redis = { url: "redis://db#{found[0][2]}/#{found[0][2]}", sentinels: sentinels, role: :master,
                    reconnect_attempts: 20, reconnect_delay: 0.1, reconnect_delay_max: 1 }
end

class RecordJob
  include Sidekiq::Worker

  def perform(number)
    File.write(ENV.fetch('LEDGER'), "#{number}\n", mode: 'a')
  end
end

if $PROGRAM_NAME == __FILE__ && ARGV.any?
  ARGV[0].to_i.times do |number|
    RecordJob.perform_async(number)
    sleep(ENV['JOB_INTERVAL_MS'].to_f / 1000)
  end
elsif $PROGRAM_NAME == __FILE__
  10.times { |number| RecordJob.perform_async(number) }
  RecordJob.set(queue: 'urgent').perform_async(10)
  Sidekiq::Client.push_bulk('class' => RecordJob, 'args' => (11..18).map { |number| [number] })
  RecordJob.perform_in(0.5, 19)
  Sidekiq::Stats.new.enqueued
end
