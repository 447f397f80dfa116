# `sidekiq -r` runs these jobs; `ruby` submits them.
require 'sidekiq'
require 'sidekiq/api'

Sidekiq.options[:poll_interval_average] = 1

class RecordJob
  include Sidekiq::Worker

  def perform(number)
    File.write(ENV.fetch('LEDGER'), "#{number}\n", mode: 'a')
  end
end

if $PROGRAM_NAME == __FILE__
  10.times { |number| RecordJob.perform_async(number) }
  RecordJob.set(queue: 'urgent').perform_async(10)
  Sidekiq::Client.push_bulk('class' => RecordJob, 'args' => (11..18).map { |number| [number] })
  RecordJob.perform_in(0.5, 19)
  Sidekiq::Stats.new.enqueued
end
